package nexmark

import (
	"fmt"
	"slices"
	"time"
)

// Query names a query of the benchmark.
type Query string

// The queries that every runner has. [Q0] begins the list of the others.
const (
	// Q1 converts currencies: it emits each bid with its price multiplied by 908/1000 in
	// integer arithmetic. It measures the cost of an element that only passes through.
	Q1 Query = "q1"

	// Q5 finds the hot items. For each sliding window of 10 s every 2 s, it emits the
	// auction with the most bids. If several have equally many, it emits the one with the
	// smallest id. Windows are aligned to time 0. Every window that overlaps the stream
	// counts, also those that begin before it or end after it. Q5 measures keyed
	// aggregation.
	Q5 Query = "q5"

	// Q8 monitors new users. It emits each pair of a person and an auction with that
	// person as the seller, both within the same tumbling window of 10 s. It measures a
	// windowed join.
	Q8 Query = "q8"

	// Within pairs bids that are at most five minutes apart. The prices of a pair end in the same six
	// digits, and the millions before them are even in the first bid and odd in the second. So there are a
	// million keys, which are used evenly. Within measures an interval join.
	Within Query = "within"
)

// The windows of the queries, in milliseconds.
const (
	Q5Window = 10_000
	Q5Period = 2_000
	Q8Window = 10_000

	WithinTime = 300_000
)

// WithinKeys is the number of keys of Within.
const WithinKeys = 1_000_000

var queries = []Query{Q1, Q5, Q8, Within}

// Queries returns the queries that every runner has. [AllQueries] has the others, too.
func Queries() []Query { return slices.Clone(queries) }

// ParseQuery returns the query with this name, or an error that says which names there are.
func ParseQuery(name string) (Query, error) {
	if q := Query(name); slices.Contains(all, q) {
		return q, nil
	}
	return "", fmt.Errorf("unknown query %q, allowed: q0 to q22, within", name)
}

// Config says how much work a run of a query does, and on how many cores.
type Config struct {
	Events      int64 // the query reads events 0 to Events-1
	Parallelism int   // workers that generate and process events

	// StateDir is the folder for state, if the runner can keep some; "" keeps it in
	// memory. CheckpointEvery is the time between two checkpoints.
	StateDir        string
	CheckpointEvery time.Duration
	// Endpoint is the address of the engine, for a runner that needs one.
	Endpoint string
	// App and KeyGroups are those of the runner on Kafka. Without an App, the run is the only member of a new one.
	App       string
	KeyGroups int
	// Saved, if set, is filled with numbers about the checkpoints.
	Saved *Saved
}

// Saved has numbers about the checkpoints of a run.
type Saved struct {
	Checkpoints int64 // on Kafka: steps
	// LongestPause is the longest time that a checkpoint stopped a task.
	LongestPause time.Duration
	StateBytes   int64
}

// Validate returns an error if there are no events or no workers.
func (c Config) Validate() error {
	if c.Events < 1 {
		return fmt.Errorf("%d events, need at least 1", c.Events)
	}
	if c.Parallelism < 1 {
		return fmt.Errorf("parallelism %d, need at least 1", c.Parallelism)
	}
	return nil
}

// Result is the outcome of a query, reduced to sums that do not depend on the order of
// the results. Two runs of a query over the same number of events must have Results that
// are equal by ==. Fields that the query does not use stay zero.
type Result struct {
	Query Query

	// Count is the number of results: bids for Q1, windows with a bid for Q5, pairs for
	// Q8 and Within, rows for the others.
	Count int64

	SumPrice   int64 // Q1: the converted prices; Within: per pair both prices
	SumCount   int64 // Q5: per window the number of bids on the hot item
	SumAuction int64 // Q5: per window the id of the hot item
	SumID      int64 // Q8: per pair the id of the person
	SumRows    int64 // the others: per row a hash of all its columns; see [Result.Add]
}

// Checksum prints the fields that the query uses, in one line.
func (r Result) Checksum() string {
	switch r.Query {
	case Q1, Within:
		return fmt.Sprintf("count=%d sum=%d", r.Count, r.SumPrice)
	case Q5:
		return fmt.Sprintf("count=%d sumCount=%d sumAuction=%d", r.Count, r.SumCount, r.SumAuction)
	case Q8:
		return fmt.Sprintf("count=%d sumId=%d", r.Count, r.SumID)
	}
	if slices.Contains(all, r.Query) {
		return fmt.Sprintf("count=%d rows=%016x", r.Count, uint64(r.SumRows))
	}
	return fmt.Sprintf("no such query: %q", string(r.Query))
}
