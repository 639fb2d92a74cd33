#!/usr/bin/env bash
# Runs Q5 from a topic on one, two and three members of the runner on Kafka. Each member has a network
# namespace and a share of a core, as if it were a slow machine. The broker has no limit.
# It needs Linux, the rights of root, the command ip, Java 17 and Maven.
#
#	testing/nexmark/scale.sh [events [percent of a core]]
set -euo pipefail
cd "$(dirname "$0")/../.."

events=${1:-16000000} percent=${2:-30}
net=10.213.78 bridge=millrace-br
broker=$net.1:29392
dir=$(mktemp -d)
groups=/sys/fs/cgroup
if [ -d $groups/cpu ]; then # version 1
	groups+=/cpu$(awk -F: '$2 ~ /(^|,)cpu(,|$)/ { print $3 }' /proc/self/cgroup)
fi

finish() {
	set +e
	kill $(jobs -p)
	wait
	"$dir/kafka" down -dir "$dir/broker"
	for i in 1 2 3; do
		ip netns delete millrace-member$i
		rmdir "$groups/millrace-member$i"
	done
	ip link delete $bridge
	rm -rf "$dir"
} >/dev/null 2>&1
trap finish EXIT

# host makes the namespace and the share of a member.
host() {
	local name=millrace-member$1
	ip netns add "$name"
	ip link add "millrace-m$1" type veth peer name cable netns "$name"
	ip link set "millrace-m$1" master $bridge up
	ip -n "$name" address add "$net.1$1/24" dev cable
	ip -n "$name" link set cable up
	mkdir "$groups/$name"
	if [ -f "$groups/$name/cpu.max" ]; then
		echo "$((percent * 1000)) 100000" >"$groups/$name/cpu.max"
	else
		echo $((percent * 1000)) >"$groups/$name/cpu.cfs_quota_us"
	fi
}

q5=("$dir/nexmark" -query q5 -events "$events" -check=false -json)
on_kafka=("${q5[@]}" -source kafka -brokers "$broker" -partitions 32 -runner kafka -endpoint "$broker")

broker_ticks() { awk '{ print $14 + $15 }' "/proc/$(cat "$dir/broker/pid")/stat"; }

# sum adds up a field of the results, of the JSON object or of its checksum.
sum() { grep -h -o -E "[\" ]$1(\": ?|=)[0-9.]+" "${@:2}" | sed -E 's/.*[:=]//' | awk '{ n += $1 } END { printf "%.2f", n }'; }

# run prints the figures of some members, and fails if their results do not add up.
run() {
	local i field pids=() began ticks
	began=$(date +%s.%N) ticks=$(broker_ticks)
	for i in $(seq "$1"); do
		(echo $BASHPID >"$groups/millrace-member$i/cgroup.procs" && exec ip netns exec "millrace-member$i" "${on_kafka[@]}" -app "of-$1") >"$dir/$1.$i" &
		pids+=($!)
	done
	for i in "${pids[@]}"; do wait "$i"; done
	echo "$1 $events $began $(date +%s.%N) $(sum cpu_seconds "$dir/$1".*) $(($(broker_ticks) - ticks))" |
		awk '{ printf "%7d %7.1f %10.2f %14.1f %13.1f\n", $1, $4 - $3, $2 / ($4 - $3) / 1e6, $5, $6 / 100 }'
	for field in count sumCount sumAuction; do
		if [ "$(sum $field "$dir/$1".*)" != "$(sum $field "$dir/loop")" ]; then
			echo "the members have $field=$(sum $field "$dir/$1".*), and the loop has $(sum $field "$dir/loop")" >&2
			exit 1
		fi
	done
}

go build -o "$dir" ./cmd/nexmark ./testing/services/kafka
ip link add $bridge type bridge
ip address add $net.1/24 dev $bridge
ip link set $bridge up
for i in 1 2 3; do host $i; done
"$dir/kafka" up -dir "$dir/broker" -host "${broker%:*}" -port "${broker#*:}" >/dev/null
"${q5[@]}" -runner loop >"$dir/loop"
"${on_kafka[@]}" -repeat 5 >/dev/null # fills the topic, and lets the broker compile its code

echo "members seconds M events/s members' CPU-s broker's CPU-s"
for n in 1 2 3; do run $n; done
