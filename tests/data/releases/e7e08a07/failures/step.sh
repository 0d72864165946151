[ -e state ] || [ ! -e old ] || { echo error: the state is gone; exit 1; }
: >state
echo is up
sleep 0.2
: >new
mv state old
mv new state
exec sleep 1000
