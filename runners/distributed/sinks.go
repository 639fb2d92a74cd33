package distributed

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// Bundles are small and may be retried, so elements are not written to a sink as they arrive. They are buffered in
// encoded form in the portable runner's state, by key group. Periodically, and at the end of the input, each key group
// writes its buffer to the sink and prepares the output. A committer stores the resulting committables in state, and
// commits them once that state is durable. Each element therefore takes effect exactly once. For bounded
// output that exceeds the buffers, see largeoutput.go.

// isolateSinks puts each sink into its own stage.
func isolateSinks(p *model.Pipeline) *model.Pipeline {
	q := p.Spread(func(n *model.Node) any {
		if s, ok := n.Spec.(interface{ Spread(tasks int) any }); ok {
			return s.Spread(0)
		}
		return nil
	})
	for _, m := range p.Metrics() { // Spread copies the graph but not the metrics
		q.AddMetric(m)
	}
	return q
}

// isSinkStage reports whether a stage contains only a sink.
func isSinkStage(s *plan.Stage) bool {
	if s.Head.Class != model.Exchange || len(s.Body) != 1 {
		return false
	}
	_, ok := s.Body[0].Spec.(engine.SinkSpec)
	return ok && engine.IsRedistributionOnly(s.Head)
}

// A sinkWriterStep buffers blocks (batches of encoded elements) and periodically writes their elements to a sink.
type sinkWriterStep struct {
	w           *worker
	payload     transformPayload
	transformID string // transform ID
	outs        outputCollections

	mu     sync.Mutex
	shards map[int]*boundedShard // by key group; only those that no bundle is using

	// listedWith maps a key group to the cache token with which it has last listed its uncommitted output.
	listedWith sync.Map
}

func (s *sinkWriterStep) processElement(r *bundleContext, at int64, value []byte) error {
	return r.stepBundles[s.transformID].processElement(at, value)
}

func (s *sinkWriterStep) begin(r *bundleContext) stepBundle {
	return &sinkWriterBundle{sinkWriterStep: s, bundle: r, inputsByKeyGroup: map[int]*keyGroupSinkInput{}}
}

// A sinkWriterBundle is the per-bundle state of a sinkWriterStep.
type sinkWriterBundle struct {
	*sinkWriterStep
	bundle           *bundleContext
	inputsByKeyGroup map[int]*keyGroupSinkInput
}

// A keyGroupSinkInput holds a bundle's input for one key group.
type keyGroupSinkInput struct {
	blocks               []byte
	isFirstBundle        bool
	processingTimerFired bool // the processing-time timer has fired
	inputEnded           bool // the input has ended
}

func (b *sinkWriterBundle) inputOfKeyGroup(g int) *keyGroupSinkInput {
	w := b.inputsByKeyGroup[g]
	if w == nil {
		w = &keyGroupSinkInput{}
		b.inputsByKeyGroup[g] = w
	}
	return w
}

func (b *sinkWriterBundle) processElement(_ int64, value []byte) error {
	g, data, err := decodeKeyedBlock(value)
	if err != nil {
		return err
	}
	w := b.inputOfKeyGroup(g)
	switch {
	case len(data) == 0:
		w.isFirstBundle = true
	case data[0] == resumeMarker:
		w.processingTimerFired = true // a new sink has no timer yet
		if g == 0 {
			return b.bundle.send(b.outs.soleCollection(), 0, resumeBlock)
		}
	case data[0] != processingTimeMarker:
		w.blocks = fnapi.AppendBytes(w.blocks, data)
	}
	return nil
}

func (b *sinkWriterBundle) onTimer(timer *fnapi.Timer, family string) error {
	g, err := keyGroupOfTimer(timer)
	if err != nil {
		return err
	}
	w := b.inputOfKeyGroup(g)
	w.processingTimerFired = w.processingTimerFired || family == processingTimeFamily
	w.inputEnded = w.inputEnded || family == eventTimeFamily
	return nil
}

func (b *sinkWriterBundle) finish() error {
	if err := b.listUncommitted(); err != nil {
		return err
	}
	for _, g := range sortedKeys(b.inputsByKeyGroup) {
		if err := b.finishGroup(g, b.inputsByKeyGroup[g]); err != nil {
			return err
		}
		if err := b.bundle.syncLosses(&b.payload, b.transformID, g); err != nil {
			return err
		}
	}
	return nil
}

// finishGroup either appends a key group's new elements to its buffer, or writes the whole buffer to the sink. In an
// unbounded pipeline, every key group opens a sink writer at startup, so that all writers have been opened before the
// first commit.
func (b *sinkWriterBundle) finishGroup(g int, w *keyGroupSinkInput) error {
	key := b.bundle.encodedKey(g)
	if w.isFirstBundle || len(w.blocks) > 0 && !w.inputEnded {
		b.bundle.Set(b.transformID, eventTimeFamily, b.w.endOfInputTimer(key, beforeEndOfInput))
	}
	if b.payload.Overflow != neverOverflow {
		return b.finishBoundedGroup(g, w)
	}
	periodicFlushDue := b.w.unbounded && (w.isFirstBundle || w.processingTimerFired)
	if periodicFlushDue {
		b.bundle.Set(b.transformID, processingTimeFamily, b.w.processingTimeTimer(key, b.payload.Every))
	}
	if !periodicFlushDue && !w.inputEnded {
		b.appendToBuffer(g, w.blocks)
		return nil
	}
	buffered, err := b.takeBuffer(g)
	if err != nil {
		return err
	}
	list := append(buffered[:len(buffered):len(buffered)], w.blocks...)
	if len(list) == 0 && !w.isFirstBundle && b.w.unbounded {
		return nil
	}
	t, err := b.openWriter(g, b.w.unbounded && !w.isFirstBundle, uint64(b.w.now())/1000)
	if err != nil {
		return err
	}
	if err := b.writeBlocks(t, list); err != nil {
		return errors.Join(err, t.Close())
	}
	return errors.Join(b.prepare(t), t.Close())
}

func (b *sinkWriterBundle) buffer(g int) fnapi.Bag {
	return fnapi.Bag{Transform: b.transformID, Cell: logStateID, Key: b.bundle.encodedKey(g)}
}

func (b *sinkWriterBundle) appendToBuffer(g int, list []byte) {
	if len(list) > 0 {
		b.bundle.AppendToBag(b.buffer(g), append(fnapi.AppendBytes(nil, b.encodedIdentity()), list...))
	}
}

// takeBuffer empties the buffer of a key group, and returns its blocks.
func (b *sinkWriterBundle) takeBuffer(g int) ([]byte, error) {
	list, err := b.bundle.Get(b.buffer(g)).Bytes()
	if len(list) > 0 {
		b.bundle.Clear(b.buffer(g))
	}
	return list, err
}

// A sinkWriter is the task that writes one key group's shard of a sink.
type sinkWriter struct {
	*blocks.Task
	reportedCounts map[*model.Node]engine.Counts
}

func (b *sinkWriterBundle) openWriter(g int, resumed bool, firstPrepare uint64) (*sinkWriter, error) {
	owner, err := b.ownerOf(g)
	if err != nil {
		return nil, err
	}
	t, err := b.w.job.NewSinkTask(b.w.ctx, b.payload.Stage, g, blocks.Attempt{Resumed: resumed, FirstPrepare: firstPrepare, Owner: owner})
	if err != nil {
		return nil, err
	}
	return &sinkWriter{t, map[*model.Node]engine.Counts{}}, nil
}

func (b *sinkWriterBundle) reportCounts(t *sinkWriter) {
	t.VisitCounts(func(n *model.Node, c engine.Counts) {
		addCountMetrics(b.bundle, b.transformID, n, t.reportedCounts[n], c)
		t.reportedCounts[n] = c
	})
}

func (b *sinkWriterBundle) writeBlocks(t *sinkWriter, list []byte) (err error) {
	for len(list) > 0 {
		var data []byte
		if data, list, err = fnapi.CutBytes(list); err != nil {
			return err
		}
		if len(data) > 0 && data[0] == sinkNameMarker {
			if !bytes.Equal(data, b.encodedIdentity()) {
				return fmt.Errorf("%w: %v: the savepoint has elements for the sink %s, and the program has %s in its place; transforms must keep their names and their order", errRefused, b.sinkNode().Site, data[1:], b.sinkNode().Name)
			}
			continue
		}
		if err := t.ProcessBlock(data); err != nil {
			return err
		}
	}
	return nil
}

// prepare sends the committables of the written elements to the committer.
func (b *sinkWriterBundle) prepare(t *sinkWriter) error {
	result, err := t.FinishBundle()
	if err != nil {
		return err
	}
	b.reportCounts(t)
	for _, p := range result.Prepared {
		if err := b.bundle.send(b.outs.soleCollection(), 0, appendCommittable(nil, p.Committable)); err != nil {
			return err
		}
	}
	return nil
}

func (s *sinkWriterStep) sinkNode() *model.Node { return s.w.job.Plan.Stages[s.payload.Stage].Body[0] }

// sinkNameMarker is the first byte of a buffer entry that names the sink to which the following entries belong. The
// name is used to detect a savepoint from another pipeline, whose buffered elements would otherwise be
// indistinguishable.
const sinkNameMarker = 0xfd

func (s *sinkWriterStep) encodedIdentity() []byte {
	return append([]byte{sinkNameMarker}, s.sinkNode().Name...)
}

func appendCommittable(b []byte, c sink.Committable) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(c.Shard.Index)), uint64(c.Shard.Of))
	resumed := byte(0)
	if c.Shard.Resumed {
		resumed = 1
	}
	b = binary.AppendUvarint(append(b, resumed), c.Shard.FirstPrepare)
	return fnapi.AppendBytes(fnapi.AppendBytes(b, []byte(c.Shard.Owner)), c.Data)
}

func decodeCommittable(b []byte) (c sink.Committable, rest []byte, err error) {
	var numbers [3]uint64
	for i := range numbers {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return c, nil, errCorruptCommittable
		}
		if numbers[i], b = v, b[n:]; i == 1 {
			if len(b) == 0 {
				return c, nil, errCorruptCommittable
			}
			c.Shard.Resumed, b = b[0] == 1, b[1:]
		}
	}
	c.Shard.Index, c.Shard.Of, c.Shard.FirstPrepare = int(numbers[0]), int(numbers[1]), numbers[2]
	owner, b, err := fnapi.CutBytes(b)
	if err != nil {
		return c, nil, errCorruptCommittable
	}
	c.Shard.Owner = string(owner)
	if c.Data, b, err = fnapi.CutBytes(b); err != nil {
		return c, nil, errCorruptCommittable
	}
	return c, b, nil
}

var errCorruptCommittable = errors.New("distributed: corrupt committable from the portable runner")

// commitError adds the sink's name and source location to err.
func commitError(n *model.Node, err error) error { return &failedCommit{sink: n, err: err} }

type failedCommit struct {
	sink *model.Node
	err  error
}

func (e *failedCommit) Error() string {
	return fmt.Sprintf("%v: %s: committing: %v", e.sink.Site, e.sink.Name, e.err)
}

func (e *failedCommit) Unwrap() error { return e.err }
