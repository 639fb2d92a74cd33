package enginetest

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// A harness runs the tasks of a pipeline in one goroutine, in a random order determined by a seed. It provides only the
// guarantee required of a runner: messages from one task to another stay in order.
type harness struct {
	rng    *rand.Rand
	tasks  [][]*engine.Task // by stage
	lanes  []*lane
	stages []*plan.Stage
	feeds  []*harnessSplitAssigner
	pools  map[poolKey]*lifoBatchPool
	// tamper, if set, intercepts each message and queues it or a replacement. Mutation tests use it.
	tamper func(to *lane, m engine.Message)
	// delivered, if set, is called after each message is delivered.
	delivered func(on *lane, m engine.Message)
}

// A lane is the channel between two tasks.
type lane struct {
	stage, task, channel int
	queue                []engine.Message
	watermark            model.Timestamp // the last watermark sent on this channel
	ended                bool
}

// A harnessSplitAssigner assigns the splits of a source to its tasks.
type harnessSplitAssigner struct {
	tasks   []*engine.Task
	dealt   [][]engine.Split // by task
	waiting []engine.Split   // unassigned splits, which tasks pull on demand
	stopped bool             // the source is unbounded, so the harness stops it
	limit   int              // the maximum number of elements per scheduling step
	batch   int              // elements read from a split between watermarks; 0 means the same as the limit field
	// idleTarget is nil unless the source has an idle timeout.
	idleTarget func() model.Timestamp
}

type poolKey struct {
	node *model.Node
	port int
}

// A lifoBatchPool is a Pool that reuses the most recently returned batch, so that a batch that is still in use is soon
// overwritten.
type lifoBatchPool []any

func (s *lifoBatchPool) Put(b any) { *s = append(*s, b) }

func (s *lifoBatchPool) Get() any {
	n := len(*s)
	if n == 0 {
		return nil
	}
	b := (*s)[n-1]
	*s = (*s)[:n-1]
	return b
}

// A layout describes how a pipeline is divided into tasks.
type layout struct {
	parallelism, batch, groups int
	// limit is the maximum number of elements that a source reads per scheduling step.
	limit int
	// pulled means that tasks request splits one at a time instead of receiving them all at once.
	pulled bool
	// stopped means that the sources are unbounded and the harness stops them.
	stopped bool
	// batchesInMemory is that of engine.Config. The test must then call EndStep.
	batchesInMemory bool
	// store, if set, creates each task's state store in place of the default in-memory store.
	store func(s *plan.Stage, task, of int) *backend.Store
}

func (l layout) storeOf(s *plan.Stage, task int) *backend.Store {
	if l.store == nil {
		return nil
	}
	return l.store(s, task, l.parallelism)
}

func newHarness(p *model.Pipeline, l layout, rng *rand.Rand) (*harness, error) {
	h := &harness{rng: rng, pools: map[poolKey]*lifoBatchPool{}}
	pl, err := plan.New(p)
	if err != nil {
		return nil, err
	}
	h.stages = pl.Stages
	for _, s := range pl.Stages {
		var tasks []*engine.Task
		for i := range l.parallelism {
			t, err := engine.NewTask(engine.Config{
				Context: context.Background(), Stage: s, Index: i, Of: l.parallelism, KeyGroups: l.groups,
				BatchSize: l.batch, Store: l.storeOf(s, i), Pool: h.pool, BatchesInMemory: l.batchesInMemory,
			})
			if err != nil {
				return nil, err
			}
			if err := t.Begin(); err != nil {
				return nil, err
			}
			tasks = append(tasks, t)
		}
		h.tasks = append(h.tasks, tasks)
		for _, t := range tasks {
			for channel := range len(s.Feeds) * l.parallelism {
				h.lanes = append(h.lanes, &lane{stage: s.ID, task: slices.Index(tasks, t), channel: channel, watermark: model.MinTimestamp})
			}
		}
		if spec, ok := s.Head.Spec.(engine.SourceSpec); ok {
			if err := h.feed(spec, tasks, l); err != nil {
				return nil, err
			}
			if peers := engine.IdlePeersOf(pl, s); peers != nil {
				h.feeds[len(h.feeds)-1].idleTarget = func() model.Timestamp { return peers.Target(h.sourceWatermarks) }
			}
		}
	}
	return h, nil
}

func (h *harness) sourceWatermarks(s *plan.Stage) iter.Seq2[model.Timestamp, bool] {
	return func(yield func(model.Timestamp, bool) bool) {
		for _, t := range h.tasks[s.ID] {
			if !yield(t.Watermark(), t.Status().Idle) {
				return
			}
		}
	}
}

func (h *harness) pool(n *model.Node, port int) engine.Pool {
	k := poolKey{n, port}
	if h.pools[k] == nil {
		h.pools[k] = &lifoBatchPool{}
	}
	return h.pools[k]
}

func (h *harness) feed(spec engine.SourceSpec, tasks []*engine.Task, l layout) error {
	splits, err := spec.Splits(context.Background(), l.parallelism)
	if err != nil {
		return err
	}
	f := &harnessSplitAssigner{tasks: tasks, dealt: make([][]engine.Split, len(tasks)), stopped: l.stopped, limit: l.limit}
	if l.pulled {
		f.waiting = splits
	} else {
		for i, s := range splits {
			f.dealt[i%len(tasks)] = append(f.dealt[i%len(tasks)], s)
		}
	}
	h.feeds = append(h.feeds, f)
	return nil
}

// read executes one scheduling step of source task i, as a runner would.
func (f *harnessSplitAssigner) read(i, limit int) error {
	t := f.tasks[i]
	floor := model.MaxTimestamp
	if t.Source().OpenSplitCount() == 0 {
		list := f.dealt[i]
		f.dealt[i] = nil
		if len(f.waiting) > 0 {
			list, f.waiting = f.waiting[:1], f.waiting[1:]
		}
		if len(list) == 0 {
			return t.Source().EndSource(false)
		}
		for _, s := range list {
			if err := t.Source().AddSplit(s, false); err != nil {
				return err
			}
		}
	}
	if len(f.waiting) > 0 {
		floor = model.MinTimestamp
	}
	t.Source().SetUnassignedSplitsWatermark(floor)
	if f.idleTarget != nil {
		t.Source().RaiseIdleTarget(f.idleTarget())
	}
	status, err := t.Source().Poll(limit, max(limit, f.batch))
	if err == nil && status.ResumeAfter > 0 && f.stopped && len(f.waiting) == 0 {
		return t.Source().EndSource(true)
	}
	return err
}

// post moves the messages in t's outbox to their channels.
func (h *harness) post(t *engine.Task) {
	for _, e := range t.Outbox() {
		to := h.lane(e)
		if h.tamper != nil {
			h.tamper(to, e.Message)
			continue
		}
		to.queue = append(to.queue, e.Message)
	}
}

func (h *harness) lane(e engine.Envelope) *lane {
	for _, l := range h.lanes {
		if l.stage == e.Stage && l.task == e.Task && l.channel == e.Message.Channel {
			return l
		}
	}
	panic(fmt.Sprintf("no lane for %+v", e))
}

// deliver delivers the next message on l to the receiving task.
func (h *harness) deliver(l *lane) error {
	m := l.queue[0]
	l.queue = l.queue[1:]
	if l.ended {
		return fmt.Errorf("channel %d to task %d of stage %d goes on after its end", l.channel, l.task, l.stage)
	}
	if m.Watermark != model.MinTimestamp && m.Watermark < l.watermark {
		return fmt.Errorf("the watermark on channel %d to task %d of stage %d falls from %v to %v", l.channel, l.task, l.stage, l.watermark, m.Watermark)
	}
	t := h.tasks[l.stage][l.task]
	err := t.Receive(m)
	h.post(t)
	l.watermark, l.ended = max(l.watermark, m.Watermark), m.End
	if h.delivered != nil {
		h.delivered(l, m)
	}
	return err
}

// fed returns the stages directly downstream of t's stage.
func (h *harness) fed(t *engine.Task) (stages []int) {
	for _, tail := range h.stageOf(t).Tails {
		stages = append(stages, tail.To.ID)
	}
	return stages
}

func (h *harness) stageOf(t *engine.Task) *plan.Stage {
	return h.stages[slices.IndexFunc(h.tasks, func(tasks []*engine.Task) bool { return slices.Contains(tasks, t) })]
}

// settle delivers all in-flight messages, and any messages that they cause, in random order.
func (h *harness) settle() error {
	for {
		waiting := h.waiting()
		if len(waiting) == 0 {
			return nil
		}
		if err := h.deliver(waiting[h.rng.IntN(len(waiting))]); err != nil {
			return err
		}
	}
}

func (h *harness) waiting() (lanes []*lane) {
	for _, l := range h.lanes {
		if len(l.queue) > 0 {
			lanes = append(lanes, l)
		}
	}
	return lanes
}

// flushAll makes all tasks send their partially filled batches.
func (h *harness) flushAll() {
	for _, tasks := range h.tasks {
		for _, t := range tasks {
			t.Flush()
			h.post(t)
		}
	}
}

// endEmpty finishes the source tasks that have nothing to read and delivers their final messages, so that they do not
// hold back the watermark.
func (h *harness) endEmpty() error {
	for _, f := range h.feeds {
		for i, t := range f.tasks {
			if len(f.dealt[i]) == 0 && len(f.waiting) == 0 && !t.Done() {
				if err := f.read(i, 0); err != nil {
					return err
				}
				h.post(t)
			}
		}
	}
	return h.settle()
}

// run schedules the tasks in random order until all have finished. If drained is set, all effects of each source read
// are processed before the next read.
func (h *harness) run(drained bool) error {
	for {
		feeds := h.reading()
		waiting := h.waiting()
		switch n := len(feeds) + len(waiting); {
		case n == 0:
			return h.ended()
		case !drained && h.rng.IntN(20) == 0:
			h.flushSome()
			continue
		}
		i := h.rng.IntN(len(feeds) + len(waiting))
		if i >= len(feeds) {
			if err := h.deliver(waiting[i-len(feeds)]); err != nil {
				return err
			}
			continue
		}
		if err := h.read(feeds[i]); err != nil {
			return err
		}
		if drained {
			if err := h.drain(); err != nil {
				return err
			}
		}
	}
}

// drain does all work that is possible without reading more elements.
func (h *harness) drain() error {
	for range h.tasks { // each round moves all pending messages one stage downstream
		h.flushAll()
		if err := h.settle(); err != nil {
			return err
		}
	}
	return nil
}

// A readableSourceTask identifies a source task that has input left to read.
type readableSourceTask struct {
	*harnessSplitAssigner
	task int
}

func (h *harness) reading() (out []readableSourceTask) {
	for _, f := range h.feeds {
		for i, t := range f.tasks {
			if !t.Done() {
				out = append(out, readableSourceTask{f, i})
			}
		}
	}
	return out
}

func (h *harness) read(r readableSourceTask) error {
	err := r.harnessSplitAssigner.read(r.task, 1+h.rng.IntN(r.limit))
	h.post(r.tasks[r.task])
	return err
}

func (h *harness) flushSome() {
	tasks := h.tasks[h.rng.IntN(len(h.tasks))]
	t := tasks[h.rng.IntN(len(tasks))]
	t.Flush()
	h.post(t)
}

// ended checks that every task is done.
func (h *harness) ended() error {
	for stage, tasks := range h.tasks {
		for i, t := range tasks {
			if !t.Done() {
				return fmt.Errorf("task %d of stage %d never ends", i, stage)
			}
		}
	}
	return nil
}

// counts sums the counters of the node of the given kind over all tasks.
func (h *harness) counts(kind string) (sum engine.Counts) {
	for _, tasks := range h.tasks {
		for _, t := range tasks {
			t.Counts(func(n *model.Node, c engine.Counts) {
				if n.Kind == kind {
					sum.Add(c)
				}
			})
		}
	}
	return sum
}
