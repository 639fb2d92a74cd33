package blocks

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"sync"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/model"
)

// A Job is a planned pipeline whose stages run as one task per key group. Every worker builds the same pipeline, and
// thus the same Job. It is safe for concurrent use.
type Job struct {
	Plan *plan.Plan
	// Declared is the pipeline as the program has built it. Plan may be that of a copy with additional stages.
	Declared *model.Pipeline
	// Groups is the number of key groups. It is fixed for the life of the state.
	Groups int
	// BatchSize is the maximum number of records in a [Block].
	BatchSize int
	// AllowDropped lets tasks restore a savepoint with state that the pipeline no longer declares.
	AllowDropped bool
	// AllowPartial names the consumers that may continue a savepoint although they are stale.
	AllowPartial []string
	// Loads is set if the runner notifies downstream tasks once a task has emitted all input that existed at startup; see
	// [OutputWatermarkStatus.Loaded].
	Loads bool
	// EndsByWatermark is [engine.Config.EndsByWatermark].
	EndsByWatermark bool
	// SignalsEveryLoad is the opposite of [engine.Config.MayOmitLoadEnd].
	SignalsEveryLoad bool
	// OwnsSplits is [engine.Config.OwnsSplits].
	OwnsSplits bool
	// OriginalNames maps the runner-assigned names of some stages to their original names in the pipeline.
	OriginalNames map[string]string
	// NewPoisonFilter, if set, returns the poison element filter for a new task.
	NewPoisonFilter func() engine.PoisonFilter
	// DescribeRejection is that of [engine.Config].
	DescribeRejection engine.RejectionDescriber
	// Ledger, if set, records quarantined elements. All tasks that the job opens share it.
	Ledger engine.QuarantineLedger
	// OnRowFailure and MayWithhold are as in [engine.Config]. A runner that sets them must save the failing rows.
	OnRowFailure func(engine.RowFailure)
	MayWithhold  func(*model.Node) bool
	// Taps holds the taps that the tasks run, by stage; see [BundleResult.Taps].
	Taps map[int][]*engine.Tap

	pendingCalls      *PendingCalls       // see [Job.WithPendingCalls]
	described         func() *upgrade.Job // a shared result of [Job.Describe]
	siblingSignatures map[*plan.Stage]siblingSignature
	ports             map[portKey]*exchangePort
	sideRows          *sidePool
	// inputWatermarkCounts is the number of input watermarks of each stage; 0 for a source.
	inputWatermarkCounts []int
}

type portKey struct {
	node *model.Node
	port int
}

// An exchangePort is an input of an exchange. It pools its batches.
type exchangePort struct {
	coder engine.BatchCoder
	pool  sync.Pool
}

// encodeBuffers pools the buffers for encoding blocks, whose sizes vary too much to preallocate.
var encodeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// encode encodes a batch as the data of a [Block], prefixed with the input port number.
func (p *exchangePort) encode(number int, batch any) (_ []byte, err error) {
	b := encodeBuffers.Get().(*[]byte)
	defer encodeBuffers.Put(b)
	*b, err = p.coder.Append(append((*b)[:0], byte(number)), batch)
	if block := *b; len(block) > largeBlockBytes {
		*b = nil
		return block, err
	}
	return bytes.Clone(*b), err
}

// largeBlockBytes is the size in bytes above which a [Block] takes over its encoding buffer. The data of a smaller Block is
// copied, and the buffer is reused.
const largeBlockBytes = 1 << 20

// Get returns an empty batch from the pool. It implements [engine.Pool].
func (p *exchangePort) Get() any { return p.pool.Get() }

// Put returns a batch to the pool for reuse. It implements [engine.Pool].
func (p *exchangePort) Put(batch any) { p.pool.Put(batch) }

// NewJob plans p. The error lists all construction errors, and all element and state types that cannot be encoded.
func NewJob(p *model.Pipeline, groups int) (*Job, error) {
	pl, err := plan.New(p)
	if err != nil {
		return nil, err
	}
	j := &Job{Plan: pl, Declared: p, Groups: groups, BatchSize: defaultBatchSize, siblingSignatures: siblingsByStage(pl), ports: map[portKey]*exchangePort{}}
	j.described = sync.OnceValue(j.Describe)
	var errs []error
	j.sideRows = newSidePool()
	for _, n := range p.Nodes() {
		if n.Class != model.Exchange {
			continue
		}
		for i := range n.Inputs {
			c, err := engine.NewBatchCoder(n, i)
			if err != nil {
				errs = append(errs, fmt.Errorf("%v: %s: its elements cannot be sent to another process: %w", n.Site, n.Name, err))
				continue
			}
			j.ports[portKey{n, i}] = &exchangePort{coder: c}
		}
	}
	for _, s := range pl.Stages {
		if s.OutlivesInput {
			errs = append(errs, fmt.Errorf("%v: %s: its input is bounded, so on this runner its rows would stop expiring while the job runs on; "+
				"read the input with an unbounded source, such as a followed file or a topic, or use the direct runner", s.Head.Site, s.Head.Name))
		}
	}
	for _, n := range p.Nodes() {
		if needsBarriers(n) {
			errs = append(errs, fmt.Errorf("%v: %s: the query was planned for the direct runner; select this runner with -runner", n.Site, n.Name))
		}
	}
	if len(errs) == 0 {
		errs = j.checkStateEncodable()
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return j, nil
}

// needsBarriers reports whether n writes to a sink that needs a consistent input, which key groups that commit independently
// do not give it.
func needsBarriers(n *model.Node) bool {
	spec, isSink := n.Spec.(interface{ Writes() any })
	if !isSink {
		return false
	}
	s, ok := spec.Writes().(mirror.UniqueKeySink)
	return ok && s.AssumesUniqueKeys()
}

// checkStateEncodable opens a task for each stage and returns an error for any state that cannot be saved.
func (j *Job) checkStateEncodable() (errs []error) {
	names := map[uint32]string{}
	for _, s := range j.Plan.Stages {
		store := backend.NewStore(func(cell string) uint32 {
			id := cellID(cell)
			if other, ok := names[id]; ok && other != cell {
				errs = append(errs, fmt.Errorf("the state cells %q and %q hash to the same ID; rename one of their transforms", cell, other))
			}
			names[id] = cell
			return id
		}, j.Groups, 0, j.Groups)
		t, err := engine.NewTask(j.taskConfig(context.Background(), s, 0, store))
		if err == nil {
			n := 0
			if s.Head.Class == model.Exchange {
				n = t.InputWatermarkCount()
			}
			j.inputWatermarkCounts = append(j.inputWatermarkCounts, n)
			err = store.Err()
			err = errors.Join(err, t.Close())
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%v: %s: %w", s.Head.Site, s.Head.Name, err))
		}
	}
	return errs
}

// InputWatermarkCount returns the number of input watermarks of a stage: one per input if it has side inputs, 0 for a source,
// and otherwise 1.
func (j *Job) InputWatermarkCount(stage int) int { return j.inputWatermarkCounts[stage] }

// cellID returns the ID of a state cell in saved keys. It depends only on the name, so it is stable across workers
// and program versions.
func cellID(cell string) uint32 {
	h := fnv.New32a()
	h.Write([]byte(cell))
	return h.Sum32() >> 1 // so that id+1 does not overflow
}

const defaultBatchSize = 1024

// An Attempt identifies the job attempt that writes to a sink. Its fields have the same meaning as in [sink.Shard].
type Attempt struct {
	Resumed      bool
	FirstPrepare uint64
	Owner        string
}

func (j *Job) taskConfig(ctx context.Context, s *plan.Stage, group int, store *backend.Store) engine.Config {
	var screen engine.PoisonFilter
	if j.NewPoisonFilter != nil {
		screen = j.NewPoisonFilter()
	}
	return engine.Config{
		PoisonFilter:      screen,
		DescribeRejection: j.DescribeRejection,
		EndsByWatermark:   j.EndsByWatermark,
		MayOmitLoadEnd:    !j.SignalsEveryLoad,
		OwnsSplits:        j.OwnsSplits,
		Ledger:            j.Ledger,
		OnRowFailure:      j.OnRowFailure,
		MayWithhold:       j.MayWithhold,
		Taps:              j.Taps[s.ID],
		Context:           ctx,
		Stage:             s,
		Index:             group,
		Of:                j.Groups,
		KeyGroups:         j.Groups,
		BatchSize:         j.BatchSize,
		Store:             store,
		TracksInitialLoad: j.Loads,
		Pool:              func(n *model.Node, i int) engine.Pool { return j.ports[portKey{n, i}] },
	}
}
