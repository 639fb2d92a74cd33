package steps

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
)

// This file lets others look at the tasks. They get copies of plain data, and never touch a task.

// An account says how a task was after a step. The worker fills it, and then it belongs to the scheduler.
type account struct {
	counts    []nodeCounts
	watermark model.Timestamp
	awaits    bool // it has no split until its source gets more
	read      reading
	memory    memory
}

type nodeCounts struct {
	node   *model.Node
	counts engine.Counts
}

// A reading says how far the readers of a task are.
type reading struct {
	source.Progress
	splits []engine.SplitProgress
}

// memory has the figures of a task's paging. They are zero if it does not page.
type memory struct{ evicted, loaded, resident, budget int64 }

// books are what the scheduler keeps of a task for reports.
type books struct {
	last, spare *account // last is nil before the first step
	rows        int64
	// The most time that a checkpoint took in one step, the longest alignment, and the most memory.
	pause, alignment time.Duration
	most             int64
	tooBig           int64 // how often it took more memory than it may

	sample bool // its next orders ask for a common key
	common *commonKey
}

// blank returns an account for the next step to fill. Two take turns, so a step allocates none.
func (b *books) blank() *account {
	if b.spare == nil {
		return &account{}
	}
	return b.spare
}

// enter takes over what a step has measured.
func (b *books) enter(r *result) {
	if r.err != nil && b.last != nil {
		r.account.read = b.last.read // no step follows
	}
	b.last, b.spare = r.account, b.last
	b.rows += r.work.rows
	b.pause, b.alignment = max(b.pause, r.work.pause), max(b.alignment, r.work.alignment)
	b.most = max(b.most, r.account.memory.resident)
	if r.work.common != nil {
		b.sample, b.common = false, r.work.common
	}
}

// A View is what the tasks have done so far.
type View struct {
	Counts  map[*model.Node]engine.Counts
	Stages  []runners.StageReport // by ID
	Edges   []runners.EdgeReport
	Sources map[string]runners.SourceReport // by name; without name, elements and watermark
	// Checkpoints has what checkpoints cost the tasks: paging, pauses and alignments.
	Checkpoints runners.CheckpointReport
}

// Look adds up the tasks' last accounts.
func (s *Scheduler) Look() View {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := View{Counts: map[*model.Node]engine.Counts{}, Sources: map[string]runners.SourceReport{}}
	for _, t := range s.seats {
		v.add(&t.books)
	}
	for _, st := range s.stages {
		v.Stages = append(v.Stages, s.stageReport(st))
		for to, elements := range st.sent {
			if slices.Contains(st.downstream, s.stages[to]) {
				v.Edges = append(v.Edges, runners.EdgeReport{From: st.ID, To: to, Elements: elements})
			}
		}
		if st.splits != nil {
			v.Sources[st.Head.Name] = st.sourceReport()
		}
	}
	return v
}

func (v *View) add(b *books) {
	if b.last == nil {
		return
	}
	for _, c := range b.last.counts {
		sum := v.Counts[c.node]
		sum.Add(c.counts)
		v.Counts[c.node] = sum
	}
	c, m := &v.Checkpoints, b.last.memory
	c.LongestPause, c.LongestAlignment = max(c.LongestPause, b.pause), max(c.LongestAlignment, b.alignment)
	c.Paging.Evicted += m.evicted
	c.Paging.Loaded += m.loaded
	c.Paging.Budget += m.budget
	c.Paging.Resident += m.resident
	c.Paging.Most += b.most
	c.Paging.Over += b.tooBig
}

func (s *Scheduler) stageReport(st *stage) runners.StageReport {
	rep := runners.StageReport{Transforms: st.transforms(), Tasks: len(st.seats), Busy: st.busy, Watermark: model.MaxTimestamp}
	awaiting, highest := 0, model.MinTimestamp // of tasks that hold no other back
	for _, t := range st.seats {
		switch {
		case t.finished:
			rep.Ended++
		case t.state == idle && s.hasWork(t) && s.blocked(t):
			rep.Blocked++
		}
		rep.Queued += t.mailbox.rows()
		switch a := t.books.last; {
		case a == nil:
			rep.Watermark = model.MinTimestamp
		case a.awaits:
			awaiting++
			highest = max(highest, a.watermark)
		default:
			rep.Watermark = min(rep.Watermark, a.watermark)
		}
	}
	if awaiting == len(st.seats) {
		rep.Watermark = highest
	}
	return rep
}

// transforms lists the head of st, and the transforms that are fused behind it.
func (st *stage) transforms() []string {
	names := []string{st.Head.Name}
	for _, n := range st.Body {
		names = append(names, n.Name)
	}
	return names
}

// sourceReport reports how far a source's tasks have read.
func (st *stage) sourceReport() (rep runners.SourceReport) {
	rep.Total, rep.Waiting = st.splits.Left()
	for _, t := range st.seats {
		if t.books.last == nil {
			continue
		}
		read := t.books.last.read
		rep.Done += read.Done
		rep.Total += read.Total
		for _, x := range read.splits {
			rep.Splits = append(rep.Splits, runners.SplitReport{ID: x.ID, Done: x.Done, Total: x.Total, Watermark: x.Watermark, Idle: x.Idle})
		}
	}
	return rep
}

// A HotKey has a large part of the elements of a stage. One task does all its work, and the others wait for that task.
type HotKey struct {
	Transform *model.Node
	Key       string
	Part      float64 // of the stage's rows
}

// A commonKey is the key that most rows of a batch had.
type commonKey struct {
	key  string
	part float64
}

const (
	// sampledBatch is how many rows a batch must have to say something about keys.
	sampledBatch = 16 // slow code gets short batches
	// hotRows is how many rows a task must have received before its keys can count as hot.
	hotRows = 100_000
	// hotPart is the part of a batch that a hot key has at least.
	hotPart = 0.25
)

// HotKeys returns the hot keys that were found since the last call, one for each stage at most. It has a task that gets
// more rows than the others look at a single batch, for the next call.
func (s *Scheduler) HotKeys() (found []HotKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, st := range s.stages {
		if st.hotSeen || st.splits != nil || len(st.seats) < 2 || engine.OnlyMoves(st.Head) {
			continue
		}
		hot, part := st.busiest()
		if hot == nil {
			continue
		}
		common := hot.books.common
		hot.books.common = nil
		switch {
		case common == nil:
			hot.books.sample = true
		case common.key == "":
			st.hotSeen = true // its rows have no keys
		case common.part >= hotPart:
			st.hotSeen = true
			found = append(found, HotKey{st.Head, common.key, part})
		}
	}
	return found
}

// busiest returns the task that has received at least twice as much as the others on average, and which part of the
// stage's rows it has beyond its share. It returns nil if there is no such task.
func (st *stage) busiest() (hot *seat, part float64) {
	var all, most int64
	for _, t := range st.seats {
		if all += t.books.rows; t.books.rows > most {
			hot, most = t, t.books.rows
		}
	}
	others := (all - most) / int64(len(st.seats)-1)
	if most < hotRows || most < 2*others {
		return nil, 0
	}
	return hot, float64(most-others) / float64(all)
}
