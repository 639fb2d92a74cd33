package reference_test

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend/backendtest"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/suites/internal/reference"
)

// A number is a keyed input element. Its value is unique within a test case.
type number = model.KV[int, int]

// A script is a source with one split. Each Read emits one input step.
type script struct{ steps []reference.Step }

func (*script) Bounded() bool { return true }

func (*script) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "script"}}, nil
}

func (s *script) Open(_ context.Context, split source.Split) (source.Reader[number], error) {
	r := &scriptReader{left: s.steps, watermark: model.MinTimestamp}
	if split.Position != nil {
		left := 0
		if _, err := fmt.Sscan(string(split.Position), &left, (*int64)(&r.watermark)); err != nil {
			return nil, err
		}
		r.left = r.left[len(r.left)-left:]
	}
	return r, nil
}

type scriptReader struct {
	left      []reference.Step
	watermark model.Timestamp
	now       model.Timestamp // the processing time of the latest input step
}

// Now implements source.Timekeeper. A rig never calls it.
func (r *scriptReader) Now() model.Timestamp { return r.now }

func (r *scriptReader) Read(_ context.Context, _ int, emit func(*number, model.Timestamp)) (source.Status, error) {
	if len(r.left) > 0 {
		for _, e := range r.left[0].Elements {
			emit(&number{Key: e.Key, Value: e.Value}, e.At)
		}
		r.watermark = max(r.watermark, r.left[0].Watermark)
		r.now = max(r.now, r.left[0].Now)
		r.left = r.left[1:]
	}
	return source.Status{Done: len(r.left) == 0}, nil
}

func (r *scriptReader) Watermark() model.Timestamp { return r.watermark }
func (r *scriptReader) Position() source.Split {
	return source.Split{ID: "script", Position: fmt.Append(nil, len(r.left), " ", int64(r.watermark))}
}
func (*scriptReader) Progress() source.Progress { return source.Progress{} }
func (*scriptReader) Close() error              { return nil }

// A layout specifies how the work of a job is divided.
type layout struct {
	parallelism, batch, groups int
	// drained reports whether each step is fully processed before the next begins. Otherwise, elements may remain in
	// partial batches, and messages may remain in flight between tasks.
	drained bool
	// restart, if positive, is the step after which all tasks are checkpointed and replaced by restored tasks.
	restart  int
	rescales bool // the restart may change the number of tasks
	// room is the tasks' memory budget for keyed state after a restart, in bytes; 0 is unlimited.
	room int64
}

// A rig is a test harness that runs all tasks of a pipeline in one goroutine. The pipeline's only source is a script.
// Messages from different tasks are delivered in a seeded random order, but messages from one task to another stay in
// order.
type rig struct {
	layout
	rng   *rand.Rand
	tasks [][]*engine.Task   // by stage
	lanes [][][]messageQueue // in-flight messages, indexed by stage, task and channel
	pools map[any]*stack
	step  int // the current input step
	now   model.Timestamp

	pipeline *model.Pipeline
	before   map[string]engine.Counts // the counts from before the restart, by node
	saved    map[string][]byte
}

// A messageQueue is the queue of in-flight messages from one task to another.
type messageQueue []engine.Message

// A stack is a LIFO Pool. A batch that is released while still in use is soon overwritten, which exposes the bug.
type stack []any

func (s *stack) Put(b any) { *s = append(*s, b) }

func (s *stack) Get() any {
	n := len(*s)
	if n == 0 {
		return nil
	}
	b := (*s)[n-1]
	*s = (*s)[:n-1]
	return b
}

func newRig(p *model.Pipeline, l layout, seed uint64) (*rig, error) {
	r := &rig{
		layout: l, rng: rand.New(rand.NewPCG(seed, 0)), pools: map[any]*stack{}, now: model.MinTimestamp,
		pipeline: p, before: map[string]engine.Counts{}, saved: map[string][]byte{},
	}
	if err := r.build(nil); err != nil {
		return nil, err
	}
	return r, r.open(source.Split{ID: "script"})
}

// build creates the tasks. If at is not nil, each stage is restored from its snapshot in that slice.
func (r *rig) build(at []engine.Snapshot) error {
	pl, err := plan.New(r.pipeline)
	if err != nil {
		return err
	}
	l := r.layout
	r.tasks, r.lanes = nil, nil
	ids := map[string]uint32{}
	for _, s := range pl.Stages {
		var tasks []*engine.Task
		for i := range l.parallelism {
			t, err := engine.NewTask(engine.Config{
				Context: context.Background(), Stage: s, Index: i, Of: l.parallelism, KeyGroups: l.groups,
				BatchSize: l.batch, Store: r.store(s, i, ids), Pool: r.pool,
			})
			if err != nil {
				return err
			}
			if at != nil {
				if err := t.Store().Load(backendtest.SortedEntries(r.saved, nil), backendtest.NeverCanceled); err != nil {
					return err
				}
				t.Restore(at[s.ID].Watermark, at[s.ID].Out, at[s.ID].Now)
			}
			if err := t.Begin(); err != nil {
				return err
			}
			tasks = append(tasks, t)
		}
		r.tasks = append(r.tasks, tasks)
		lanes := make([][]messageQueue, l.parallelism)
		for i := range lanes {
			lanes[i] = make([]messageQueue, len(s.Feeds)*l.parallelism)
		}
		r.lanes = append(r.lanes, lanes)
	}
	return nil
}

// open assigns the script's split to the first task of stage 0, and ends the input of that stage's other tasks.
func (r *rig) open(s source.Split) error {
	if err := r.tasks[0][0].Source().AddSplit(s, false); err != nil {
		return err
	}
	r.tasks[0][0].Source().SetUnassignedSplitsWatermark(model.MaxTimestamp)
	for _, t := range r.tasks[0][1:] {
		if err := t.Source().EndSource(false); err != nil {
			return err
		}
		r.post(t)
	}
	return r.settle()
}

func (r *rig) pool(n *model.Node, port int) engine.Pool {
	k := struct {
		*model.Node
		int
	}{n, port}
	if r.pools[k] == nil {
		r.pools[k] = &stack{}
	}
	return r.pools[k]
}

// play executes the input steps. If the after callback is not nil, it is called at the end of each step.
func (r *rig) play(steps []reference.Step, after func()) error {
	head := r.tasks[0][0]
	now := model.MinTimestamp
	for i, s := range steps {
		if s.Now > now { // earlier messages must not see the later time
			if err := r.drain(); err != nil {
				return err
			}
			now = s.Now
			r.step = i
			if err := r.advanceProcessingTime(now); err != nil {
				return err
			}
		}
		r.step = i
		if _, err := head.Source().Poll(1, 1); err != nil {
			return err
		}
		if i == len(steps)-1 {
			if err := head.Source().EndSource(false); err != nil {
				return err
			}
		}
		r.post(head)
		next := r.deliverSome
		if r.drained || i == len(steps)-1 {
			next = r.drain
		}
		if err := next(); err != nil {
			return err
		}
		if after != nil {
			after()
		}
		if i+1 == r.restart && i < len(steps)-1 {
			if err := r.restartTasks(); err != nil {
				return err
			}
			head = r.tasks[0][0]
		}
	}
	return nil
}

// advanceProcessingTime advances the processing time of the tasks that have a timer due. Other tasks receive the new
// time with their next message.
func (r *rig) advanceProcessingTime(now model.Timestamp) error {
	r.now = now
	for _, tasks := range r.tasks {
		for _, t := range tasks {
			if t.NextProcessingTime() > now {
				continue
			}
			if err := t.AdvanceProcessingTime(now); err != nil {
				return err
			}
			r.post(t)
		}
	}
	return r.drain()
}

// drain completes all pending work. Each round moves all buffered data at least one stage downstream.
func (r *rig) drain() error {
	for range r.tasks {
		for _, tasks := range r.tasks {
			for _, t := range tasks {
				t.Flush()
				r.post(t)
			}
		}
		if err := r.settle(); err != nil {
			return err
		}
	}
	return nil
}

// post moves the messages in t's outbox to the queues of their destination tasks.
func (r *rig) post(t *engine.Task) {
	for _, e := range t.Outbox() {
		l := &r.lanes[e.Stage][e.Task][e.Message.Channel]
		*l = append(*l, e.Message)
	}
}

// settle delivers messages until none are left in flight.
func (r *rig) settle() error {
	for {
		if more, err := r.deliver(); !more || err != nil {
			return err
		}
	}
}

// deliverSome delivers a few messages.
func (r *rig) deliverSome() error {
	for range r.rng.IntN(6) {
		if more, err := r.deliver(); !more || err != nil {
			return err
		}
	}
	return nil
}

// deliver delivers the next message of a randomly chosen queue.
func (r *rig) deliver() (more bool, err error) {
	type place struct{ stage, task, channel int }
	var waiting []place
	for stage, tasks := range r.lanes {
		for task, channels := range tasks {
			for channel, l := range channels {
				if len(l) > 0 {
					waiting = append(waiting, place{stage, task, channel})
				}
			}
		}
	}
	if len(waiting) == 0 {
		return false, nil
	}
	at := waiting[r.rng.IntN(len(waiting))]
	l := &r.lanes[at.stage][at.task][at.channel]
	m := (*l)[0]
	*l = (*l)[1:]
	t := r.tasks[at.stage][at.task]
	if err := t.AdvanceProcessingTime(r.now); err != nil {
		return false, err
	}
	err = t.Receive(m)
	r.post(t)
	return true, err
}

// watermark returns the output watermark of a stage.
func (r *rig) watermark(stage int) model.Timestamp {
	wm := model.MaxTimestamp
	for _, t := range r.tasks[stage] {
		wm = min(wm, t.Watermark())
	}
	return wm
}

// counts sums the counters of the named node over all its tasks.
func (r *rig) counts(name string) (sum engine.Counts) {
	sum = r.before[name]
	for _, tasks := range r.tasks {
		for _, t := range tasks {
			t.Counts(func(n *model.Node, c engine.Counts) {
				if n.Name == name {
					sum.Add(c)
				}
			})
		}
	}
	return sum
}
