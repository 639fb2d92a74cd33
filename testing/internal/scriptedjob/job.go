// Package scriptedjob runs a program's own pipeline one step at a time, with logs in place of its sources and tables in place
// of its sinks. Like package simulate, it drives the direct runner in one goroutine, on a disk in memory. Like a rehearsal, it
// replaces only the specs of transforms, so that checkpoints and upgrades see the program's own graph.
//
// Invariant: when a step returns, the job has done everything that it can do without another step.
package scriptedjob

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/runner/env"
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
)

// A Version is a program with its replacements.
type Version struct {
	// Build constructs the pipeline of each process in its argument.
	Build   func(*model.Pipeline) error
	Sources []SourceDeclaration
	Sinks   []SinkDeclaration
	// ServerColumns is that of [resolved.StoredJob]. It also applies to the tables of Go connectors.
	ServerColumns map[string]string
	// ReadsBoundedSources allows any bounded source that is not replaced.
	ReadsBoundedSources bool
	Planning            Planning
}

// Planning has the properties of a runner that affect SQL plans. The zero value is the direct runner with a state directory.
type Planning struct{ LacksBarriers, LacksPlanVersion bool }

// Config has the settings that last for all processes of a job.
type Config struct {
	// Start is the first processing time, and Date is the result of time.Now at that moment.
	Start, Date time.Time
	Parallelism int
	IsDurable   bool
	Log         *slog.Logger
	// ReplacesAllSinks removes every external effect of the job. IgnoresIdleness makes idle splits hold the watermark.
	ReplacesAllSinks, IgnoresIdleness bool
	Interceptors                      []engine.Interceptor
}

// A Job is a sequence of processes that share their input, their state directory and their output.
type Job struct {
	config Config
	bubble *bubble
	disk   *vfs.MemFS
	stored resolved.Record

	// elapsed is the time since Config.Start. The other two are its values at the latest step and checkpoint.
	elapsed, lastStep, lastCheckpoint time.Duration
	isInBacklog, isEnding             bool

	partitions   map[string][]*scripted.Partition // by the declared name
	destinations map[string]*Destination          // by the declared name, or else the transform's
	readings     map[*scripted.Record]Reading
	raised       map[string]model.Timestamp // by the declared name
	// mayLoad has the declared names of the lookups whose initial rows are complete.
	mayLoad             map[string]bool
	longestLookupPeriod time.Duration

	// These are the counts at the latest checkpoint, and at the latest call of TakeNotices.
	storedNotices, takenNotices noticeCounts

	version Version
	process *process // the latest one, which may have exited
}

// New returns a job that has not started. The caller must close it.
func New(t testing.TB, config Config) (*Job, error) {
	b, err := newBubble(t, config.Date)
	if err != nil {
		return nil, err
	}
	return &Job{
		config:       config,
		bubble:       b,
		disk:         vfs.NewCrashableMem(),
		stored:       resolved.Record{IsNew: true},
		partitions:   map[string][]*scripted.Partition{},
		destinations: map[string]*Destination{},
		readings:     map[*scripted.Record]Reading{},
		raised:       map[string]model.Timestamp{},
		mayLoad:      map[string]bool{},
	}, nil
}

// Close ends the current process without a checkpoint.
func (j *Job) Close() {
	if j.IsRunning() {
		_ = j.bubble.do(j.process.crash) // a step has already reported a clock that is stuck
	}
	j.bubble.close()
}

// Now returns the processing time.
func (j *Job) Now() time.Time { return j.config.Start.Add(j.elapsed) }

// IsRunning reports whether the job has a process.
func (j *Job) IsRunning() bool { return j.process != nil && !j.process.hasExited }

// IsRestoring reports whether the current process has yet to run its tasks.
func (j *Job) IsRestoring() bool { return !j.process.hasRunTasks }

// Pipeline returns the pipeline of the latest process.
func (j *Job) Pipeline() *model.Pipeline { return j.process.pipeline }

// Destination returns the table of a replaced sink, or nil.
func (j *Job) Destination(name string) *Destination { return j.destinations[name] }

// ReadingOf returns what a source has made of a record.
func (j *Job) ReadingOf(r *scripted.Record) Reading { return j.readings[r] }

// Start starts a process, which resumes from the latest checkpoint. Of the options, only those for upgrades are used.
func (j *Job) Start(v Version, options direct.Checkpoints) error {
	if j.IsRunning() {
		return errors.New("the job is already running")
	}

	// A build function runs outside the bubble, because it may start goroutines that never end, as sql.Open does.
	p, err := j.Build(v)
	if err != nil {
		return err
	}
	next := &process{job: j, pipeline: p, restoredNotices: j.storedNotices}
	if err := errors.Join(next.replaceSources(v), next.replaceSinks(v)); err != nil {
		return err
	}
	j.process = next
	if err := j.bubble.do(func() error { return j.catchUp(options) }); err != nil {
		return err
	}
	j.version = v
	return nil
}

// catchUp starts the process, which reads all waiting records before its watermarks advance, as it does in large batches.
func (j *Job) catchUp(options direct.Checkpoints) error {
	j.isInBacklog = true
	err := j.process.start(options)
	j.isInBacklog = false
	if err != nil {
		return err
	}
	return j.process.runUntil(j.elapsed)
}

// Build returns the pipeline of the next process, with the program's own connectors.
func (j *Job) Build(v Version) (*model.Pipeline, error) {
	stored := j.stored
	if v.Planning.LacksPlanVersion {
		stored = resolved.Record{Schemas: stored.Schemas}
	}
	p := new(model.Pipeline)
	withdraw := resolved.Offer(p, resolved.StoredJob{
		Read:          func() (resolved.Record, error) { return stored, nil },
		HasBarriers:   !v.Planning.LacksBarriers,
		IsScripted:    true,
		ServerColumns: v.ServerColumns,
		Log:           j.config.Log,
	})
	defer withdraw()
	if err := errors.Join(v.Build(p), p.Err()); err != nil {
		return p, err
	}
	return p, checkServerColumns(p, v.ServerColumns)
}

// A Step is an event in the life of a job.
type Step struct {
	Kind Kind
	// Source is the declared name for Append and EndSource. A watermark goes to all partitions.
	Source    string
	Partition int
	Record    *scripted.Record
	Duration  time.Duration
	// Edit changes the checkpoint in a Preset. It is a pointer so that steps can be compared.
	Edit *func(*Job) error
	// Label identifies the step in the user's test.
	Label string
}

// Restarts reports whether the step starts a new process, and therefore needs [Config.IsDurable].
func (s Step) Restarts() bool { return s.Kind == Restart || s.Kind == Preset }

// A Kind is the action of a [Step].
type Kind uint8

const (
	Append Kind = iota
	EndSource
	Elapse
	Checkpoint
	Crash
	Stop
	// Restart takes a checkpoint, and continues in a new process of the same version.
	Restart
	// Preset is like Restart, but calls the step's Edit while the job is down.
	Preset
	// BeginBacklog holds the watermarks of all sources until EndBacklog, as if the records in between were read at once.
	BeginBacklog
	EndBacklog
	// RaiseWatermark advances the watermark of a source to the Time of the step's Record, as the records of other keys would.
	RaiseWatermark
	// End ends all sources.
	End
)

// CheckpointInterval is the default of the direct runner.
const CheckpointInterval = 10 * time.Second

// Do performs a step. It returns the job's error if that fails meanwhile.
func (j *Job) Do(s Step) error {
	if !s.Restarts() {
		return j.bubble.do(func() error { return j.do(s) })
	}

	if err := j.Do(Step{Kind: Stop}); err != nil {
		return err
	}
	if s.Kind == Preset {
		if err := (*s.Edit)(j); err != nil {
			return fmt.Errorf("%s: %w", s.Label, err)
		}
	}
	return j.Start(j.version, direct.Checkpoints{})
}

func (j *Job) do(s Step) (err error) {
	j.lastStep = j.elapsed
	if j.IsRunning() {
		err = j.process.loadBefore(s)
	}
	j.changeInput(s)
	until := j.elapsed + s.Duration
	defer j.advanceTo(until) // time also passes for a job that is down
	if !j.IsRunning() {
		return err
	}

	p := j.process
	switch s.Kind {
	case Crash:
		return p.crash()
	case Stop:
		if err = p.request(env.Stop); err == runners.ErrStopped {
			return nil
		}
		return err
	case Checkpoint:
		return p.request(env.BeginCheckpoint)
	case End:
		return p.runUntil(math.MaxInt64)
	}

	if err := p.runUntil(until); err != nil || s.Kind != Elapse {
		return err
	}
	// Readers may have last seen the clock some time ago.
	if err := p.runUntil(until); err != nil {
		return err
	}
	if j.config.IsDurable && j.elapsed-j.lastCheckpoint >= CheckpointInterval {
		return p.request(env.BeginCheckpoint)
	}
	return nil
}

func (j *Job) changeInput(s Step) {
	switch s.Kind {
	case Append:
		for _, p := range j.partitions[s.Source] {
			if p.Index == s.Partition || s.Record.IsWatermark {
				p.Records = append(p.Records, s.Record)
			}
		}
	case EndSource:
		for _, p := range j.partitions[s.Source] {
			p.Ended = true
		}
	case RaiseWatermark:
		j.raised[s.Source] = s.Record.Time
	case BeginBacklog, EndBacklog:
		j.isInBacklog = s.Kind == BeginBacklog
	case End:
		j.isEnding = true
		for name := range j.partitions {
			j.changeInput(Step{Kind: EndSource, Source: name})
		}
	}
}

func (j *Job) advanceTo(elapsed time.Duration) {
	j.elapsed = max(j.elapsed, elapsed)
	j.bubble.sleepUntil(j.config.Date.Add(j.elapsed))
}

// Check returns an error if the source of an Append could not have produced its record.
func (j *Job) Check(s Step) error {
	if j.process == nil {
		return errors.New("the job has never started")
	}
	partitions := j.partitions[s.Source]
	i := slices.IndexFunc(j.process.inputs, func(in *input) bool { return in.declaration.Name == s.Source })
	switch {
	case i < 0:
		return fmt.Errorf("this version of the job has no replaced source %q; replace a source before the first step, or just before the Upgrade that adds it, and add its records or rows after that Upgrade", s.Source)
	case s.Partition < 0 || s.Partition >= len(partitions):
		return fmt.Errorf("the source %q has %s, numbered from 0, and none is %d", s.Source, plural.Format(len(partitions), "partition"), s.Partition)
	case partitions[0].Ended:
		return fmt.Errorf("the source %q has ended; put the step before End", s.Source)
	case s.Kind == Append:
		return j.process.inputs[i].check(s.Record, partitions[0])
	}
	return nil
}
