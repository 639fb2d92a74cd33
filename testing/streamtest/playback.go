package streamtest

import (
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// initialProcessingTime is the processing time at which scripts begin.
const initialProcessingTime model.Timestamp = 0

// A playback interleaves the test scripts of a pipeline and tracks their progress. It computes the next script step
// from the read positions of the inputs, so a reader can be reopened at any position.
type playback struct {
	scripts []*Script      // in the order of their End calls
	inputs  []*scriptInput // the inputs of all scripts

	mu            sync.Mutex
	step          int    // the current or latest step; 0 before the first
	onEnd         func() // called after the last step; may be nil
	usesWallClock bool   // use the clock of package time
	// earliestNextStepTime is the earliest time at which the next script step may start. It applies only if usesWallClock is set.
	earliestNextStepTime time.Time
}

// A streamSpec is the spec of the pipeline node that reads a [Stream]. It links the node to the stream's script and,
// through the script, to the playback.
type streamSpec struct {
	*engine.ReadSpec
	script *Script
}

func (s *streamSpec) scriptOfStream() *Script { return s.script }

// IsScriptedByTest tells SQL that the pipeline is a new job; see resolved.IsTest.
func (*streamSpec) IsScriptedByTest() {}

// Lockstep reports whether the pipeline must fully process each read before the next. It returns false with
// [BubbleClock], so that other sources keep running while the script waits. It implements engine.SourceSpec.
func (s *streamSpec) Lockstep() bool { return !s.script.playback.usesWallClock }

// playbackOf returns the playback of p's scripts, or a new one if p has none.
func playbackOf(p *model.Pipeline) *playback {
	for _, s := range scriptsOf(p) {
		return s.playback
	}
	return &playback{}
}

// scriptsOf returns the script of each stream of p.
func scriptsOf(p *model.Pipeline) (scripts []*Script) {
	for _, n := range p.Nodes() {
		if s, ok := n.Spec.(interface{ scriptOfStream() *Script }); ok {
			scripts = append(scripts, s.scriptOfStream())
		}
	}
	return scripts
}

// add interleaves s with the previously added scripts and renumbers the steps.
func (p *playback) add(s *Script) {
	p.scripts = append(p.scripts, s)
	p.inputs = append(p.inputs, s.inputs...)
	for i, st := range p.interleavedSteps() {
		st.number = i + 1
	}
}

// interleavedSteps returns the steps of all scripts: the first step of each, the second of each, and
// so on.
func (p *playback) interleavedSteps() (steps []*step) {
	for i, more := 0, true; more; i++ {
		more = false
		for _, s := range p.scripts {
			if i < len(s.steps) {
				more = true
				steps = append(steps, s.steps[i])
			}
		}
	}
	return steps
}

// describeSteps describes the steps in order. Input names are omitted for a single NewStream script.
func (p *playback) describeSteps() (lines []string) {
	singleInput := len(p.scripts) == 1 && p.scripts[0].hasSingleInput
	for i, st := range p.interleavedSteps() {
		line := fmt.Sprintf("step %d", i+1)
		if st.name != "" {
			line += " " + strconv.Quote(st.name)
		}
		if st.input != nil && !singleInput {
			line += ": " + st.input.name
		}
		lines = append(lines, line+": "+st.description)
	}
	return lines
}

// start prepares the playback for a job. If useWallClock is true, the playback uses the clock of package time:
// each script step begins stepDelay after the previous step ends, including any time that an Elapse step sleeps. The
// callback is called after the last step.
func (p *playback) start(useWallClock bool, onEnd func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.onEnd, p.usesWallClock = onEnd, useWallClock
	p.earliestNextStepTime = time.Now().Add(stepDelay)
}

// stepDelay is the pause between steps with [BubbleClock]. A nanosecond suffices because time in a testing/synctest
// bubble advances only when all goroutines are blocked.
const stepDelay = time.Nanosecond

// seek records that a reader of input t resumes after the first n events of that input.
func (p *playback) seek(t *scriptInput, n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t.eventsPlayed = n
	if n == 0 {
		p.step = 0
	}
}

// finishEvent marks t's next event as played.
func (p *playback) finishEvent(t *scriptInput) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.usesWallClock {
		p.earliestNextStepTime = time.Now().Add(stepDelay + t.events[t.eventsPlayed].processingTimeDelta)
	}
	t.eventsPlayed++
	for _, o := range p.inputs {
		if o.eventsPlayed < len(o.events) {
			return
		}
	}
	if p.onEnd != nil {
		p.onEnd()
	}
}

// beginStep starts the next script step of input t, provided that all earlier steps have been played and the step's
// start time has been reached. Otherwise it returns false and a delay, possibly zero, after which the caller should
// retry.
func (p *playback) beginStep(t *scriptInput) (retryAfter time.Duration, started bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := t.events[t.eventsPlayed].step.number
	wait := time.Duration(0)
	if p.usesWallClock {
		wait = max(0, time.Until(p.earliestNextStepTime))
	}
	for _, o := range p.inputs {
		if o.eventsPlayed < len(o.events) && o.events[o.eventsPlayed].step.number < next {
			if p.usesWallClock {
				wait += stepDelay
			}
			return wait, false
		}
	}
	if wait > 0 {
		return wait, false
	}
	p.step = next
	return 0, true
}

// currentStep returns the number of the current step; 0 before the first.
func (p *playback) currentStep() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.step
}

// now returns the processing time.
func (p *playback) now() model.Timestamp {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.usesWallClock {
		return model.TimestampOf(time.Now())
	}
	now := initialProcessingTime
	for _, t := range p.inputs {
		now = now.Add(t.elapsed[t.eventsPlayed])
	}
	return now
}
