package distributed

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/millrace/millrace/internal/runner/fnapi"
)

// Spark passes all input of a key group in one bundle, and then fires all its timers. A sparkInput corrects three
// differences from a streaming engine:
//
//   - A shuffle that spills reorders the blocks of a sender, so a retraction could precede its row. Blocks are sorted by
//     their timestamps, which count the blocks that a worker has sent.
//   - Processing-time timers fire at once, however distant they are. They are ignored.
//   - After losing shuffle files, Spark repeats their tasks, and assumes that each sends the same rows to the same key
//     groups again. That is not so for a reshuffle or a changing source. If some key groups have read the first attempt
//     and others the second, rows may be lost or duplicated. Attempt stamps detect this, and the job fails.

// An attemptStamp is sent by each key group of a transform to all key groups of its consumers. Every key group of a
// transform therefore has the same senders, and must have read the same attempt of each. The consumers check that.
type attemptStamp struct {
	transform string
	attempt   uint64 // random
	inputs    uint64 // the sum of the attempts in the stamps that the key group has received
}

// stampTime is the timestamp of the Beam elements that carry stamps. No block has it; see bundleContext.send.
const stampTime = fnapi.MinTime + earliestTimerOffset

// urnCheckAttempts is the consumer of a stage that would have none to check its stamps.
const urnCheckAttempts = "millrace:check:v1"

var errMixedAttempts = errors.New("distributed: Spark has recomputed lost shuffle data after part of it was read, so rows could be missing or duplicated; " +
	"run the job again; an external shuffle service keeps the data of lost executors")

func newAttemptStamp(transform string) attemptStamp {
	return attemptStamp{transform: transform, attempt: rand.Uint64()}
}

func (s attemptStamp) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, s.attempt)
	b = binary.BigEndian.AppendUint64(b, s.inputs)
	return append(b, s.transform...)
}

func decodeAttemptStamp(value []byte) (attemptStamp, error) {
	_, b, err := decodeKeyedBlock(value)
	if err != nil || len(b) < 16 {
		return attemptStamp{}, errors.New("distributed: corrupt attempt stamp from Spark")
	}
	return attemptStamp{attempt: binary.BigEndian.Uint64(b), inputs: binary.BigEndian.Uint64(b[8:]), transform: string(b[16:])}, nil
}

// addAttemptCheck adds a transform that only checks the stamps of a stage, and returns its input.
func (t *translator) addAttemptCheck(stage int) string {
	id := fmt.Sprint("check", stage)
	stamps := t.addCollection(id, "block", true)
	t.addParDo(id, urnCheckAttempts, transformPayload{Stage: stage}, stamps, nil, makeStateful)
	return stamps
}

// sendStamp sends a stamp to the given number of key groups of each output.
func (r *bundleContext) sendStamp(outs outputCollections, groups int, stamp attemptStamp) error {
	data := stamp.encode()
	for _, name := range sortedKeys(outs) {
		for g := range groups {
			if err := r.emit(outs[name], stampTime, fnapi.AppendBytes(slices.Clone(r.encodedKey(g)), data)); err != nil {
				return err
			}
		}
	}
	return nil
}

// A sparkInput precedes a step that reads a shuffle of Spark.
type sparkInput struct {
	next           step
	transformID    string
	outs           outputCollections // those of next
	consumerGroups int               // the number of key groups that read each output
}

func newSparkInput(w *worker, next step, id string, outs outputCollections) *sparkInput {
	s := &sparkInput{next: next, transformID: id, outs: outs, consumerGroups: w.job.Groups}
	if _, isWriter := next.(*sinkWriterStep); isWriter { // a committer uses only key group 0
		s.consumerGroups = 1
	}
	return s
}

func (s *sparkInput) processElement(r *bundleContext, at int64, value []byte) error {
	return r.stepBundles[s.transformID].processElement(at, value)
}

// Close closes the next step.
func (s *sparkInput) Close() error {
	if c, ok := s.next.(io.Closer); ok {
		return c.Close()
	}
	return nil
}

func (s *sparkInput) begin(r *bundleContext) stepBundle {
	b := &sparkInputBundle{input: s, bundle: r, stamp: newAttemptStamp(s.transformID), inputsBySender: map[string]uint64{}}
	if stateful, ok := s.next.(statefulStep); ok {
		b.next = stateful.begin(r)
	} else {
		b.next = statelessBundle{s.next, r}
	}
	return b
}

// A sparkInputBundle is the per-bundle state of a sparkInput.
type sparkInputBundle struct {
	bundle         *bundleContext
	next           stepBundle
	input          *sparkInput
	blocks         []timedBlock
	stamp          attemptStamp
	inputsBySender map[string]uint64 // by transform
}

type timedBlock struct {
	at    int64
	value []byte
}

func (b *sparkInputBundle) processElement(at int64, value []byte) error {
	if at != stampTime {
		b.blocks = append(b.blocks, timedBlock{at, bytes.Clone(value)})
		return nil
	}

	received, err := decodeAttemptStamp(value)
	if err != nil {
		return err
	}
	if inputs, ok := b.inputsBySender[received.transform]; ok && inputs != received.inputs {
		return errMixedAttempts
	}
	b.inputsBySender[received.transform] = received.inputs
	b.stamp.inputs += received.attempt
	return nil
}

func (b *sparkInputBundle) onTimer(timer *fnapi.Timer, family string) error {
	if family == processingTimeFamily {
		return nil
	}
	return b.next.onTimer(timer, family)
}

func (b *sparkInputBundle) finish() error {
	slices.SortFunc(b.blocks, func(x, y timedBlock) int { return cmp.Compare(x.at, y.at) })
	for i, block := range b.blocks {
		if err := b.next.processElement(block.at, block.value); err != nil {
			return err
		}
		b.blocks[i].value = nil // the step's state grows meanwhile
	}

	if len(b.inputsBySender) > 0 { // otherwise this is a bundle of timers
		if err := b.bundle.sendStamp(b.input.outs, b.input.consumerGroups, b.stamp); err != nil {
			return err
		}
	}
	return b.next.finish()
}

// A statelessBundle presents a step without state or timers as a stepBundle.
type statelessBundle struct {
	step   step
	bundle *bundleContext
}

func (b statelessBundle) processElement(at int64, value []byte) error {
	return b.step.processElement(b.bundle, at, value)
}

func (statelessBundle) onTimer(*fnapi.Timer, string) error { return nil }
func (statelessBundle) finish() error                      { return nil }
