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
# Flink keeps its state in a heap of 6 GiB, so Millrace gets as much.
measure() {
	"$dir/nexmark" -query "$1" -runner "$2" -events "$3" -state pebble -state-memory-mib 6144 -check=false -json |
		sed -E 's/.*"cpu_seconds":([^,]+).*"result_checksum":"([^"]+)".*/\1\t\2/'
}

measure q5 flink-sql 1000 >/dev/null # downloads and compiles the peer
read -r startup _ < <(measure q5 flink-sql 1000)
echo "nanoseconds of CPU time per event, without Flink's startup of $startup s"
for query in q{0..9} q11 q{13..22}; do
	flink=
	[[ $query == q6 || $query == q13 ]] || flink=$'\t'$(measure "$query" flink-sql "$events" || echo failed)
	row=$query$'\t'$(measure "$query" sql "$events" || echo failed)$'\t'$(measure "$query" direct "$events" || echo failed)$flink
	echo "$row" >&2 # shows progress, because awk may buffer its input
	echo "$row"
done | awk -F '\t' -v events="$events" -v startup="$startup" '
	BEGIN { print "query\tSQL\tGo\tFlink\tSQL/Go\tFlink/SQL"; ns = 1e9 / events }
	/failed/ || $3 != $5 || NF > 5 && $3 != $7 { print $1 ": a run failed, or the results differ"; failed = 1; next }
	NF > 5 && $6 <= startup { print $1 ": Flink took no longer than its startup; use more events"; failed = 1; next }
	{ printf "%s\t%.0f\t%.0f\t", $1, $2 * ns, $4 * ns; go += log($2 / $4); n++ }
	NF == 5 { printf "\t%.1f\n", $2 / $4 }
	NF > 5 { printf "%.0f\t%.1f\t%.1f\n", ($6 - startup) * ns, $2 / $4, ($6 - startup) / $2; flink += log(($6 - startup) / $2); m++ }
	END { if (!failed) printf "geometric mean\t\t\t%.1f\t%.1f\n", exp(go / n), exp(flink / m); exit failed }'
