package distributed

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/model"
)

// A restored job does not repeat its keyGroupInitStep, so a transform that was added since the savepoint would never set
// its timers. Each unbounded source of such a job therefore sends a resume block before its first elements, and each step
// forwards it. New steps start when it arrives. The others open their state, so an incompatible change fails the job
// before any checkpoint contains new input.

// resumeMarker is the only byte of a resume block.
const resumeMarker = 0xfb

var resumeBlock = []byte{resumeMarker}

// errNotRestored reports that a restored job has received an impulse that the savepoint's job had already processed.
var errNotRestored = errors.New("distributed: Flink has not restored the savepoint (-restore), and would read input again. " +
	"If Flink is embedded in the job service, submit the job to a Flink cluster. If the program has a new source, remove it, or start a new job")

// detectRestore marks the bundle as restored if another program has saved one of its split groups. Flink restores the job
// of a jar by itself, so the submitted payload cannot tell.
func (b *unboundedReadBundle) detectRestore() error {
	if !b.payload.HasRecords || b.payload.Restored {
		return nil
	}
	for _, g := range sortedKeys(b.splitGroupsToRead) {
		if _, isOpen := b.hadBacklog(g); isOpen {
			continue
		}
		splits, err := b.bundle.Get(fnapi.Bag{Transform: b.transformID, Cell: logStateID, Key: b.bundle.encodedKey(g)}).Bytes()
		if err != nil {
			return err
		}
		encoded, err := readStateLog(b.bundle, b.bundle.recordBag(b.transformID, g))
		if err != nil {
			return err
		}

		// Early releases have saved splits without a record.
		var saved jobRecord
		saved.keepNewest(encoded)
		if len(splits)+len(encoded) > 0 && saved.Program != b.w.program() {
			b.payload.Restored = true
			b.mustResume.Store(true)
			return nil
		}
	}
	return nil
}

// sendResumeBlocks sends resume blocks in the step's first bundle. Flink creates new steps whenever it restarts a job.
func (b *unboundedReadBundle) sendResumeBlocks() error {
	if !b.mustResume.Swap(false) {
		return nil
	}
	for _, name := range sortedKeys(b.outs) {
		if err := b.bundle.broadcast(b.outs[name], resumeBlock); err != nil {
			return err
		}
	}
	return nil
}

// resume handles a resume block for a key group of a stage.
func (b *keyedBundle) resume(g int, t *keyGroupTask) error {
	if t.hasResumed {
		return nil
	}
	t.hasResumed = true
	if t.isNew {
		t.isFirstBundle = true
		if err := checkAddedStage(b.w.job.Plan.Stages[b.Stage]); err != nil {
			return err
		}
	}
	for _, name := range sortedKeys(b.outs) {
		if err := b.bundle.send(b.outs[name], g, resumeBlock); err != nil {
			return err
		}
	}
	return nil
}

// checkAddedStage returns an error if a stage cannot join a job that has already run.
func checkAddedStage(s *plan.Stage) error {
	isUnbounded := func(n *model.Node) bool { return !n.Spec.(engine.SourceSpec).Bounded() }
	for _, f := range s.Feeds {
		if !slices.ContainsFunc(engine.SourcesOf(f.From.Head), isUnbounded) {
			return fmt.Errorf("%w: %v: %s is not in the savepoint, and would miss the bounded input from %s; remove it, or start a new job", errRefused, s.Head.Site, s.Head.Name, f.From.Head.Name)
		}
	}
	return nil
}

// checkOwner records which sink owns the committer's state. It returns an error if that is now another sink of the
// program, because Flink assigns state by position.
func (b *committerBundle) checkOwner() error {
	notes, err := b.bundle.readNotes(b.transformID, 0)
	if err != nil {
		return err
	}
	if len(notes) > 0 && b.isInitialized {
		// A new source has taken the state of the initial impulse, and the sink would replace its earlier output.
		return errNotRestored
	}
	if len(notes) == 2 {
		for _, s := range b.w.job.Plan.Stages {
			if isSinkStage(s) && sinkSimilarity(s.Body[0], notes[0], notes[1]) > sinkSimilarity(b.node, notes[0], notes[1]) {
				return fmt.Errorf("%w: %v: the savepoint has the output of the sink %s, and the program has %s in its place; add new transforms after the existing ones", errRefused, b.node.Site, s.Body[0].Name, b.node.Name)
			}
		}
	}
	b.bundle.replaceNotes(b.transformID, 0, b.node.Name, engine.Describe(b.node))
	return nil
}

// sinkSimilarity rates how well n matches a saved sink. The destination counts more, because default names depend on the
// order of the sinks.
func sinkSimilarity(n *model.Node, name, destination string) (score int) {
	if destination != "" && engine.Describe(n) == destination {
		score += 2
	}
	if n.Name == name {
		score++
	}
	return score
}
