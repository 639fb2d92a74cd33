#!/usr/bin/env bash
# Measures the headline figures, and prints them as the table of docs/reference/performance.md.
# It needs Linux and an otherwise idle machine.
set -euo pipefail
cd "$(dirname "$0")/../.."
export LC_ALL=C

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

declare -A queries=([q1]="map" [q5]="sliding count" [q8]="window join" [q20]="join with a table")
declare -A runners=([direct]="direct runner" [sql]="SQL" [loop]="hand-written Go loop")

# field prints each value of a JSON field of the last comparison on its own line.
field() { grep -o -E "\"$1\":(\"[^\"]*\"|[^,}]+)" "$dir/result" | cut -d: -f2-; }

median() { sort -g | awk '{ v[NR] = $1 } END { print (v[int((NR + 1) / 2)] + v[int(NR / 2) + 1]) / 2 }'; }

# row compares two runners, and prints a row of the table: row QUERY MILLION_EVENTS ROUNDS RUNNER PEER
row() {
	local query=$1 millions=$2 rounds=$3 runner=$4 peer=$5
	# The oracle would take longer than the measurement, so the two runners check each other.
	"$dir/nexmark" -query "$query" -events $((millions * 1000000)) -rounds "$rounds" -runner "$runner" -compare "$peer" \
		-check=false -json >"$dir/result"
	if (($(field result_checksum | sort -u | wc -l) != 1)); then
		echo "$runner and $peer have different results for $query; run each with cmd/nexmark, which checks it" >&2
		exit 1
	fi
	# Each round lists the runner before its peer.
	printf '| %s (%s) | %d | %s | %.2f | %s | %.2f |\n' "${queries[$query]}" "$query" "$millions" "${runners[$runner]}" \
		"$(field events_per_cpu_second | awk 'NR % 2 { print $1 / 1e6 }' | median)" "${runners[$peer]}" "$(field ratio_median)"
}

go build -o "$dir" ./cmd/nexmark
SECONDS=0

echo "| query | million events | Millrace | throughput | peer | ratio |"
echo "|---|---|---|---|---|---|"

row q1 20 3 direct loop
row q5 20 3 direct loop
row q8 20 3 direct loop
row q20 5 3 direct loop

row q5 4 3 sql direct
row q8 4 3 sql direct

echo "measured in $SECONDS s on $(nproc) cores of$(grep -m1 'model name' /proc/cpuinfo | cut -d: -f2), with $(go env GOVERSION)" >&2
