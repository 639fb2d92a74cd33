package nexmark

import (
	"fmt"
	"slices"
	"time"
)

// Query names a query of the benchmark.
type Query string

// The queries that every runner implements. The remaining Nexmark queries are declared in suite.go.
const (
	// Q1 converts currencies: it emits each bid with its price multiplied by 908/1000 in integer arithmetic. It
	// measures per-element overhead.
	Q1 Query = "q1"

	// Q5 finds the hot items. For each sliding window of 10 s every 2 s, it emits the auction with the most bids,
	// breaking ties by the smallest ID. Windows are aligned to time 0. Every window that overlaps the stream is included,
	// even if it extends beyond the stream's start or end. Q5 measures keyed aggregation.
	Q5 Query = "q5"

	// Q8 monitors new users. It emits each pair of a person and an auction with that
	// person as the seller, both within the same tumbling window of 10 s. It measures a
	// windowed join.
	Q8 Query = "q8"

	// Within measures an interval join. A bid's side of the join depends on whether price/1,000,000 is even or odd. Its
	// key is the last six digits of its price, which yields a million uniformly distributed keys. Bids match if they are
	// at most five minutes apart.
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

// Queries returns the queries that every runner implements. See also [AllQueries].
func Queries() []Query { return slices.Clone(queries) }

// ParseQuery returns the query with the given name, or an error that lists the valid names.
func ParseQuery(name string) (Query, error) {
	if q := Query(name); slices.Contains(allQueries, q) {
		return q, nil
	}
	return "", fmt.Errorf("unknown query %q, allowed: q0 to q22, within", name)
}

// Config specifies a benchmark job's workload and parallelism.
type Config struct {
	Events      int64 // the query reads events 0 to Events-1
	Parallelism int   // workers that generate and process events

	// StateDir is the state directory, if the runner supports one; "" keeps state in memory. CheckpointEvery is the
	// checkpoint interval.
	StateDir        string
	CheckpointEvery time.Duration
	// StateMemoryMiB is the direct runner's memory budget for state, with StateDir; 0 means its default.
	StateMemoryMiB int64
	// Endpoint is the job service or broker address, for runners that need one.
	Endpoint string
	// App and KeyGroups configure the Kafka runner. If App is empty, the job is the only worker of a new
	// application.
	App       string
	KeyGroups int
	// SQL selects the SQL form of the query, on Millrace's runners.
	SQL bool
	// Saved, if not nil, receives checkpoint statistics.
	Saved *Saved
}

// Saved holds a job's checkpoint statistics.
type Saved struct {
	Checkpoints int64 // the number of transactions on the Kafka runner
	// LongestPause is the longest time that a checkpoint blocked a task.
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

// Result is a query's output, reduced to order-independent sums. Results for the same query and number of events
// must compare equal with ==. Fields that the query does not use are zero.
type Result struct {
	Query Query

	// Count is the number of results: bids for Q1, windows with a bid for Q5, pairs for
	// Q8 and Within, rows for the others.
	Count int64

	SumPrice   int64 // Q1: converted prices; Within: both prices of each pair
	SumCount   int64 // Q5: bid count of each window's hot item
	SumAuction int64 // Q5: ID of each window's hot item
	SumID      int64 // Q8: person ID of each pair
	SumRows    int64 // other queries: hash of each row; see [Result.Add]
}

// Checksum formats the fields that the query uses on one line.
func (r Result) Checksum() string {
	switch r.Query {
	case Q1, Within:
		return fmt.Sprintf("count=%d sum=%d", r.Count, r.SumPrice)
	case Q5:
		return fmt.Sprintf("count=%d sumCount=%d sumAuction=%d", r.Count, r.SumCount, r.SumAuction)
	case Q8:
		return fmt.Sprintf("count=%d sumId=%d", r.Count, r.SumID)
	}
	if slices.Contains(allQueries, r.Query) {
		return fmt.Sprintf("count=%d rows=%016x", r.Count, uint64(r.SumRows))
	}
	return fmt.Sprintf("no such query: %q", string(r.Query))
}
