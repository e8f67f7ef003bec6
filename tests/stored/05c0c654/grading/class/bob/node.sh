program=$1; shift; exec "$program" node lww --bug forgets-on-crash "$@"
