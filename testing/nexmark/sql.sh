#!/usr/bin/env bash
# Compares each query in SQL with its Go form and with Flink SQL, and prints the CPU time per event and the geometric
# means. It needs Java 17, Maven, 8 GiB of memory and an otherwise idle machine, and takes half an hour on two cores.
#
#	testing/nexmark/sql.sh [events]
set -euo pipefail
cd "$(dirname "$0")/../.."
export LC_ALL=C

events=${1:-10000000}
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
go build -o "$dir" ./cmd/nexmark

# measure prints the CPU-seconds and the checksum of a run with checkpoints: measure QUERY RUNNER EVENTS
measure() {
	"$dir/nexmark" -query "$1" -runner "$2" -events "$3" -state pebble -check=false -json |
		sed -E 's/.*"cpu_seconds":([^,]+).*"result_checksum":"?([^,"}]+).*/\1 \2/'
}

measure q5 flink-sql 1000 >/dev/null # downloads and compiles the peer
read -r startup _ < <(measure q5 flink-sql 1000)
echo "nanoseconds of CPU time per event, without Flink's startup of $startup s"
for query in q{0..9} q11 q{13..22}; do
	flink=
	[[ $query == q6 || $query == q13 ]] || flink=$(measure "$query" flink-sql "$events")
	echo "$query $(measure "$query" sql "$events") $(measure "$query" direct "$events") $flink"
done | awk -v events="$events" -v startup="$startup" '
	BEGIN { print "query\tSQL\tGo\tFlink\tSQL/Go\tFlink/SQL"; ns = 1e9 / events }
	NF < 5 || $3 != $5 || NF > 5 && $3 != $7 { print $1 ": a run failed, or the results differ"; failed = 1; next }
	{ printf "%s\t%.0f\t%.0f\t", $1, $2 * ns, $4 * ns; go += log($2 / $4); n++ }
	NF == 5 { printf "\t%.1f\n", $2 / $4 }
	NF > 5 { printf "%.0f\t%.1f\t%.1f\n", ($6 - startup) * ns, $2 / $4, ($6 - startup) / $2; flink += log(($6 - startup) / $2); m++ }
	{ fflush() }
	END { printf "geometric mean\t\t\t%.1f\t%.1f\n", exp(go / n), exp(flink / m); exit failed }'
