echo is up
[ -e used ] || exec sleep 1000 >used
sleep 0.2
echo fatal: 7 pages are missing
exit 1
