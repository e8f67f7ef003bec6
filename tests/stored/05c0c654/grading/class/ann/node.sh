program=$1; shift; exec "$program" node lww "$@"
