package upgrades

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
)

var (
	cases     = flag.Int("cases", 0, "number of random pipelines; 0 means a few dozen")
	firstSeed = flag.Uint64("seed", 0, "seed of the first random pipeline")
)

// A node is a transform of a random pipeline. Its inputs are earlier nodes.
type node struct {
	Op   string
	In   [2]int
	Coef int64 // a constant that the node's function uses
	// Moves counts the changes to a sink's destination.
	Moves int
}

type pipeline []node

var (
	// The first nodes of every pipeline are the four ways in which a stream becomes a table.
	sourceOps = []string{"upsert table", "table", "expiring table", "running sum"}
	// An edit may replace an operation by another of its group.
	opGroups = [][]string{
		{"add", "filter", "shift keys", "merge keys", "duplicate", "flatten"},
		{"sum", "max"}, {"join", "left join", "full join"}, {"semi join", "anti join"},
		{"foreign key", "left foreign key"}, {"suppress"}, {"latest row"},
	}
	sinkOps = []string{"mirror", "upsert", "count", "publish", "owned table"}
)

const keys = 8

func isSink(n node) bool { return slices.Contains(sinkOps, n.Op) || n.Op == "removed" }

// randomInput returns a node before index i that has an output.
func (p pipeline) randomInput(r *rand.Rand, i int) int {
	for {
		if in := max(r.IntN(i), r.IntN(i)); !isSink(p[in]) {
			return in
		}
	}
}

func (p pipeline) with(r *rand.Rand, ops []string) pipeline {
	return append(slices.Clip(p), node{Op: ops[r.IntN(len(ops))], In: [2]int{p.randomInput(r, len(p)), p.randomInput(r, len(p))}, Coef: r.Int64N(3) + 1})
}

func (p pipeline) withTransform(r *rand.Rand) pipeline {
	return p.with(r, opGroups[max(0, r.IntN(len(opGroups)+3)-3)])
}

// edit returns p with one random change.
func (p pipeline) edit(r *rand.Rand) pipeline {
	q, i := slices.Clone(p), len(sourceOps)+r.IntN(len(p)-len(sourceOps))
	switch n := &q[i]; r.IntN(8) {
	case 0:
		return q.withTransform(r).with(r, sinkOps)
	case 1:
		return q.with(r, sinkOps)
	case 2, 3:
		n.Coef = n.Coef%3 + 1
	case 4:
		n.In[r.IntN(2)] = q.randomInput(r, i)
	case 5:
		if g := slices.IndexFunc(opGroups, func(g []string) bool { return slices.Contains(g, n.Op) }); g >= 0 {
			n.Op = opGroups[g][r.IntN(len(opGroups[g]))]
		}
	case 6:
		if isSink(*n) {
			n.Op = "removed"
		}
	case 7:
		n.Moves++
	}
	return q
}

// hasUniqueKeys reports whether a node has at most one row per key. Otherwise the row that a destination keeps for a key
// depends on the order of arrival.
func (p pipeline) hasUniqueKeys(i int) bool {
	switch n := p[i]; n.Op {
	case "merge keys", "duplicate", "flatten", "clock filter", "ignore retractions":
		return false
	case "upsert table", "table", "expiring table", "running sum", "sum", "max", "latest row", "windows":
		return true
	case "join", "left join", "full join", "foreign key", "left foreign key":
		return p.hasUniqueKeys(n.In[0]) && p.hasUniqueKeys(n.In[1])
	default:
		return p.hasUniqueKeys(n.In[0])
	}
}

func nameOf(i int) string { return fmt.Sprint("n", i) }

// ownedTable returns the destination of a sink that owns its table. A new table has a row that the result lacks.
func (n node) ownedTable(w *world, name string) *database {
	isNew := w.dbs[n.destination(name)] == nil
	db := w.db(n.destination(name))
	if isNew {
		db.counts[row{Key: keys}] = 1
	}
	return db
}

// runWithRemedy runs a version. If the job asks for it, it first empties the new tables that cannot be compared, such as
// those downstream of Suppress.
func (w *world) runWithRemedy(build func(*model.Pipeline)) (runners.Report, error) {
	report, err := w.run(build)
	if err == nil || !strings.Contains(err.Error(), "empty it and start again") {
		return report, err
	}
	for name, db := range w.dbs {
		if strings.Contains(err.Error(), "table "+name+" may have rows") {
			clear(db.counts)
		}
	}
	return w.run(build)
}

// destination returns the name of the database of the sink with the given name.
func (n node) destination(name string) string { return fmt.Sprint(name, " at ", n.Moves) }

func (p pipeline) build(w *world) func(*model.Pipeline) {
	return func(graph *model.Pipeline) {
		out := make([]rows, len(p))
		for i, n := range p {
			if i < len(sourceOps) {
				out[i] = buildSource(w.stream(graph, n.Op), n.Op, nameOf(i))
				continue
			}
			a := out[n.In[0]]
			if n.Op == "latest row" && !p.hasUniqueKeys(n.In[0]) {
				a = sum(a, nameOf(i)+" unique")
			}
			out[i] = n.build(w, nameOf(i), a, out[n.In[1]])
		}
	}
}

func buildSource(events rows, op, name string) rows {
	switch op {
	case "table":
		return transforms.Table(events, model.Name(name))
	case "expiring table":
		return transforms.ExpiringTable(events, 1000*time.Hour, model.Name(name))
	case "running sum":
		return sum(transforms.Window(events, tableWindows), name)
	}
	return upsertTable(events, name)
}

func (n node) build(w *world, name string, a, b rows) (out rows) {
	named := model.Name(name)
	mapped := func(fn func(row) row) rows { return mapRows(a, func(r row) row { w.step(); return fn(r) }) }
	join := func(_, x, y int64, _ bool) int64 { w.step(); return (x*n.Coef + y) % 101 }
	foreignKey := func(_, x int64) int64 { return (x + keys + n.Coef/2) % keys }
	on := transforms.On(func(_, x, y int64) bool { w.step(); return (x+y)%(n.Coef+1) != 0 })
	switch n.Op {
	case "add":
		return mapped(func(r row) row { return model.KVOf(r.Key, r.Value+n.Coef) })
	case "filter":
		return transforms.Filter(a, func(r row) bool { w.step(); return r.Value%(n.Coef+1) != 0 })
	case "shift keys":
		return mapped(func(r row) row { return model.KVOf((r.Key+n.Coef)%keys, r.Value) })
	case "merge keys":
		return mapped(func(r row) row { return model.KVOf((r.Value+keys)%(n.Coef+2), r.Value) })
	case "duplicate":
		return transforms.Flatten(a, mapped(func(r row) row { return model.KVOf(r.Key, r.Value/n.Coef) }))
	case "flatten":
		return transforms.Flatten(a, b)
	case "sum":
		return sum(a, name)
	case "max":
		return transforms.CombinePerKey(a, transforms.Max[int64], named)
	case "join":
		return transforms.Join(a, b, func(k, x, y int64) row { return model.KVOf(k, join(k, x, y, true)) }, named)
	case "left join":
		return transforms.LeftJoin(a, b, func(k, x, y int64, found bool) row { return model.KVOf(k, join(k, x, y, found)) }, named)
	case "full join":
		return transforms.FullJoin(a, b, func(k, x, y int64, _, found bool) row { return model.KVOf(k, join(k, x, y, found)) }, named)
	case "semi join":
		return transforms.SemiJoin(a, b, on, named)
	case "anti join":
		return transforms.AntiJoin(a, b, on, named)
	case "foreign key":
		return transforms.JoinByForeignKey(a, b, foreignKey, func(k, x, y int64) int64 { return join(k, x, y, true) }, named)
	case "left foreign key":
		return transforms.LeftJoinByForeignKey(a, b, foreignKey, join, named)
	case "suppress":
		return transforms.Window(transforms.Suppress(a, triggers.AfterCount{N: n.Coef + 1}, named), tableWindows)
	case "latest row":
		return transforms.LatestRow(a, named)
	case "mirror":
		w.mirror(a, n.destination(name))
	case "upsert":
		w.upsert(a, n.destination(name))
	case "count":
		w.count(a, n.destination(name))
	case "owned table": // its coefficient stands for its key columns
		distinct := transforms.LatestRow(a, model.Name(name+" distinct")) // rows that share a key would fail the job
		tableSink{changeSink{n.ownedTable(w, name)}, name, fmt.Sprint("key", n.Coef), mirror.Exclusive}.write(distinct)
	case "publish":
		queries.Publish(a, name)
	default:
		return n.buildUnverifiable(w, name, a)
	}
	return out
}

// results returns the final rows of the destinations and published tables, as text.
func (p pipeline) results(w *world) string {
	var b strings.Builder
	for i, n := range p {
		if isSink(n) && n.Op != "removed" {
			fmt.Fprintln(&b, nameOf(i), p.result(w, i))
		}
	}
	return b.String()
}

// result returns the rows of the sink i, without the values that depend on the order of arrival.
func (p pipeline) result(w *world, i int) (all []row) {
	n := p[i]
	if n.Op == "publish" {
		all = published(w, nameOf(i))
	} else {
		all = w.db(n.destination(nameOf(i))).rows()
	}
	if n.Op != "count" && !p.hasUniqueKeys(n.In[0]) {
		for j := range all {
			all[j].Value = 0
		}
	}
	return all
}

func published(w *world, name string) (all []row) {
	for k := range int64(keys) {
		r, found, err := queries.Named[int64, int64](name).Get(w.t.Context(), w.lastJob, k)
		if err != nil {
			w.t.Fatal(err)
		}
		if found {
			all = append(all, model.KVOf(k, r.Value))
		}
	}
	return all
}

// A random table pipeline goes through several random edits. Each version is stopped or killed at a random point, which
// may be in its rebuild or among its corrections. In the end, all tables and sinks equal those of the last version run
// from scratch.
func TestUpgradedResultsEqualThoseFromScratch(t *testing.T) { forEachSeed(t, checkRandomUpgrades) }

func forEachSeed(t *testing.T, check func(*testing.T, *rand.Rand)) {
	n := uint64(*cases)
	if n == 0 {
		n = thorough.Size[uint64](10, 60)
	}
	for seed := *firstSeed; seed < *firstSeed+n; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			check(t, rand.New(rand.NewPCG(seed, 0)))
		})
	}
}

func (w *world) addRandomEvents(r *rand.Rand, n int) {
	for range n {
		op := sourceOps[r.IntN(len(sourceOps))]
		value := r.Int64N(20)
		if op == "upsert table" && r.IntN(4) == 0 {
			value = deleted
		}
		w.add(op, r.Int64N(keys), value)
	}
}

// runFromScratch runs a pipeline on the input of another world, without a state directory and into empty destinations.
func (w *world) runFromScratch(p pipeline, other *world) {
	w.events = other.events
	w.ended = true
	w.runner.Checkpoints.Dir = ""
	w.setDay(other.nextDay)
	for name := range other.dbs {
		w.db(name)
	}
	w.mustRun(p.build(w))
}

func checkRandomUpgrades(t *testing.T, r *rand.Rand) {
	var p pipeline
	for _, op := range sourceOps {
		p = append(p, node{Op: op})
	}
	for range 2 + r.IntN(5) {
		p = p.withTransform(r)
	}
	for range 2 + r.IntN(3) {
		p = p.with(r, sinkOps)
	}
	w := newWorld(t)
	w.runner.Checkpoints.AllowDropped = true
	var history strings.Builder
	start := func(killAfter int64) error {
		w.runner.Parallelism, w.runner.SourceBatch = 1+r.IntN(3), 1+r.IntN(8)
		w.runner.Checkpoints.Memory = []int64{0, 2 << 10}[r.IntN(2)]
		w.runner.Checkpoints.Every = []time.Duration{time.Hour, time.Millisecond}[r.IntN(2)]
		w.killAfter.Store(killAfter)
		report, err := w.runWithRemedy(p.build(w))
		fmt.Fprintf(&history, "%v, killed after %d: %v\n", p, killAfter, err)
		for line := range strings.Lines(w.log.String()) {
			if _, change, ok := strings.Cut(line, "verdict="); ok {
				history.WriteString("\t" + change)
			}
		}
		if err != nil && !errors.Is(err, errKilled) {
			t.Fatal(history.String())
		}
		if len(report.Unmatched)+len(report.Unverified) > 0 {
			t.Fatalf("a deterministic pipeline reports %v and %v\n%s", report.Unmatched, report.Unverified, history.String())
		}
		return err
	}
	for version := range 2 + r.IntN(3) {
		for range min(version, 1) * (1 + r.IntN(3)) {
			p = p.edit(r)
		}
		w.deletesByKey = w.deletesByKey || r.IntN(3) == 0
		if r.IntN(2) == 0 { // otherwise the edits look like changes to the configuration
			w.redeploy()
		}
		w.addRandomEvents(r, r.IntN(40/(1+3*version)))
		for range r.IntN(3) {
			_ = start(1 + r.Int64N(1+r.Int64N(200)))
		}
		if r.IntN(4) > 0 && start(-1) == nil {
			for _, c := range w.diff(p.build(w)).Changes {
				if c.Verdict != runners.Kept || c.Corrected {
					t.Fatalf("an unchanged restart would %v\n%s", c, history.String())
				}
			}
		}
	}
	w.ended = true
	_ = start(-1)

	scratch := newWorld(t)
	scratch.runFromScratch(p, w)
	if got, want := p.results(w), p.results(scratch); got != want {
		t.Fatalf("after the upgrades:\n%sfrom scratch:\n%s\n%s", got, want, history.String())
	}
}
