#!/bin/sh
# Starts, crashes and stops a MariaDB or MySQL server for tests, on 127.0.0.1.
#
#	eval "$(./servers.sh mariadb-up DIR PORT)"     sets MILLRACE_MYSQL and MILLRACE_MYSQL_CRASH
#	./servers.sh mariadb-down DIR
#
# mysql-up and mysql-down do the same for MySQL. DIR is an absolute path. The crash command returns when the server
# accepts connections again. MariaDB needs Debian's mariadb-server-core and mariadb-client-core. MySQL needs mysqld and
# mysql in PATH, such as those of conda-forge's mysql-server and mysql-client.
set -eu
kind=${1%-*} dir=$2
PATH=$PATH:/usr/sbin

# MySQL's root has no password. With --skip-name-resolve, it can connect only through the socket, in a private directory.
client() {
	[ "$kind" = mariadb ] || set -- --user=root "$@"
	"$kind" --no-defaults --socket="$dir/socket" "$@"
}

# With a binary log, MySQL 9 rejects the transactions on MyISAM tables that a test needs.
start_server() {
	"${kind}d" --no-defaults --user="$(id -un)" --datadir="$dir/data" --socket="$dir/socket" --pid-file="$dir/pid" \
		--bind-address=127.0.0.1 --port="$(cat "$dir/port")" --character-set-server=utf8mb4 \
		--skip-name-resolve --skip-log-bin --loose-mysqlx=OFF >>"$dir/log" 2>&1 &
	for _ in $(seq 600); do
		client -e 'SELECT 1' >/dev/null 2>&1 && return
		sleep 0.1
	done
	cat "$dir/log" >&2
	exit 1
}

kill_server() {
	pid=$(cat "$dir/pid")
	kill -9 "$pid"
	while ps -o stat= -p "$pid" | grep -qv '^Z *$'; do sleep 0.05; done
	rm -f "$dir/socket.lock" # MySQL takes a process that has not been reaped for a running server
}

case $1 in
mariadb-up | mysql-up)
	mkdir -m 700 "$dir"
	echo "$3" >"$dir/port"
	if [ "$kind" = mysql ]; then
		mysqld --no-defaults --initialize-insecure --user="$(id -un)" --datadir="$dir/data" >"$dir/log" 2>&1
	else
		mariadb-install-db --no-defaults --datadir="$dir/data" --skip-test-db >"$dir/log" 2>&1
	fi
	start_server
	password=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
	echo "CREATE USER test@'127.0.0.1' IDENTIFIED BY '$password'; GRANT ALL ON *.* TO test@'127.0.0.1' WITH GRANT OPTION" |
		client
	echo "export MILLRACE_MYSQL='test:$password@tcp(127.0.0.1:$3)/' MILLRACE_MYSQL_CRASH='$(realpath "$0") $kind-crash $dir'"
	;;
mariadb-crash | mysql-crash)
	kill_server
	start_server
	;;
mariadb-down | mysql-down)
	kill_server
	rm -r "$dir"
	;;
*)
	echo "unknown command $1" >&2
	exit 2
	;;
esac
