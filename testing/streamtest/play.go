package streamtest

import (
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// processingStart is the processing time at which scripts begin.
const processingStart model.Timestamp = 0

// A play has the scripts of a pipeline, which take turns, and how far they have been
// played. The next turn follows from how far each input has got. So a reader can be
// opened anew at any position.
type play struct {
	scripts []*Script // the scripts that have ended, in that order
	tracks  []*track  // the inputs of these scripts

	mu    sync.Mutex
	step  int    // the current or latest step; 0 before the first
	over  func() // called after the last step; may be nil
	waits bool   // it uses the clock of package time
	// NotBefore is the time at which the next step may begin, if the play waits.
	notBefore time.Time
}

// A streamSpec is the spec of a stream's node. The play is found by it.
type streamSpec struct {
	*engine.ReadSpec
	script *Script
}

func (s *streamSpec) scriptOfStream() *Script { return s.script }

// Lockstep implements engine.SourceSpec. A play that waits lets the other sources go on
// meanwhile.
func (s *streamSpec) Lockstep() bool { return !s.script.play.waits }

// playOf returns the play of p's scripts, or a new one if p has none.
func playOf(p *model.Pipeline) *play {
	for _, s := range scriptsOf(p) {
		return s.play
	}
	return &play{}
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

// add makes s take turns with the scripts that ended before it.
func (p *play) add(s *Script) {
	p.scripts = append(p.scripts, s)
	p.tracks = append(p.tracks, s.tracks...)
	for i, st := range p.order() {
		st.number = i + 1
	}
}

// order returns the steps of all scripts: the first step of each, the second of each, and
// so on.
func (p *play) order() (steps []*step) {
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

// lines describe the steps, in their order. They name the input unless there is only one.
func (p *play) lines() (lines []string) {
	alone := len(p.scripts) == 1 && p.scripts[0].single
	for i, st := range p.order() {
		line := fmt.Sprintf("step %d", i+1)
		if st.name != "" {
			line += " " + strconv.Quote(st.name)
		}
		if st.owner != nil && !alone {
			line += ": " + st.owner.name
		}
		lines = append(lines, line+": "+st.text)
	}
	return lines
}

// start prepares the play for a run. If the play waits, it uses the clock of package
// time: a step begins an instant after the one before it, or after the time that an
// Elapse lets pass. Over is called after the last step.
func (p *play) start(waits bool, over func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.over, p.waits = over, waits
	p.notBefore = time.Now().Add(instant)
}

// instant is how long a waiting play gives the pipeline to work on a step. In a bubble of
// testing/synctest, time does not pass while there is work.
const instant = time.Nanosecond

// seek notes that a reader of t continues behind the first n events.
func (p *play) seek(t *track, n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t.played = n
	if n == 0 {
		p.step = 0
	}
}

// finish notes that t's next event is over.
func (p *play) finish(t *track) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waits {
		p.notBefore = time.Now().Add(instant + t.events[t.played].elapse)
	}
	t.played++
	for _, o := range p.tracks {
		if o.played < len(o.events) {
			return
		}
	}
	if p.over != nil {
		p.over()
	}
}

// begin begins the next step of t, if it is t's turn. If not, later may say when to ask
// again.
func (p *play) begin(t *track) (later time.Duration, begun bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := t.events[t.played].step.number
	wait := time.Duration(0)
	if p.waits {
		wait = max(0, time.Until(p.notBefore))
	}
	for _, o := range p.tracks {
		if o.played < len(o.events) && o.events[o.played].step.number < next {
			if p.waits {
				wait += instant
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

// current returns the number of the current step; 0 before the first.
func (p *play) current() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.step
}

// now returns the processing time.
func (p *play) now() model.Timestamp {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waits {
		return model.TimestampOf(time.Now())
	}
	now := processingStart
	for _, t := range p.tracks {
		now = now.Add(t.elapsed[t.played])
	}
	return now
}
