echo 1..2
[ "$NOTE" = "a note" ] || exit 9
echo ok 1 - has its variable
sleep 0.01 >"$NOTE" &
sleep 0.05
[ -e "$NOTE" ] || printf 'not '
echo ok 2 - saves in time
