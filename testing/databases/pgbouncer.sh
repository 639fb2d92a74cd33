#!/bin/sh
# Starts and stops PgBouncer in transaction mode, on 127.0.0.1, in front of the test server in MILLRACE_POSTGRES.
#
#	eval "$(./pgbouncer.sh up DIR PORT)"     sets MILLRACE_PGBOUNCER
#	./pgbouncer.sh down DIR
#
# DIR is an absolute path. The script needs Debian's pgbouncer.
set -eu
dir=$2
PATH=$PATH:/usr/sbin

case $1 in
up)
	rest=${MILLRACE_POSTGRES#*://}
	login=${rest%@*}
	address=${rest##*@}
	address=${address%%/*}
	mkdir -m 700 "$dir"
	echo "\"${login%%:*}\" \"${login#*:}\"" >"$dir/users"

	# Resetting each session after each transaction exposes any reliance on session state.
	cat >"$dir/pgbouncer.ini" <<-END
		[databases]
		* = host=${address%:*} port=${address##*:}
		[pgbouncer]
		listen_addr = 127.0.0.1
		listen_port = $3
		unix_socket_dir =
		auth_type = scram-sha-256
		auth_file = $dir/users
		pool_mode = transaction
		server_reset_query_always = 1
		logfile = $dir/log
		pidfile = $dir/pid
	END
	if [ "$(id -u)" = 0 ]; then # PgBouncer does not run as root
		echo "user = nobody" >>"$dir/pgbouncer.ini"
		chown -R nobody "$dir"
	fi
	pgbouncer -d -q "$dir/pgbouncer.ini" >&2
	for _ in $(seq 100); do
		if grep -qs 'process up' "$dir/log"; then
			echo "export MILLRACE_PGBOUNCER='postgres://$login@127.0.0.1:$3/postgres'"
			exit
		fi
		sleep 0.1
	done
	cat "$dir/log" >&2
	exit 1
	;;
down)
	kill "$(cat "$dir/pid")"
	rm -rf "$dir"
	;;
*)
	echo "unknown command $1" >&2
	exit 2
	;;
esac
