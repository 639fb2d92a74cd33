package runners

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/model"
)

// String is a line about the sources, what was dropped, what waits or hangs, and the time.
func (r Report) String() string {
	var b strings.Builder
	if r.Member != nil && r.State != Finished && r.State != Stopped {
		b.WriteString(r.Member.String())
	}
	for _, s := range r.Sources {
		if b.Len() > 0 {
			b.WriteString("; ")
		}
		fmt.Fprintf(&b, "%s: %d elements", s.Name, s.Elements)
		if s.Total > 0 {
			fmt.Fprintf(&b, ", %d%%", min(100, s.Done*100/s.Total))
		}
		if n := s.idle(); n > 0 {
			fmt.Fprintf(&b, ", %d of %d splits idle", n, len(s.Splits))
		}
		switch {
		case s.Watermark == 0, r.Member != nil && s.Watermark <= model.MinTimestamp && len(s.Splits) == 0: // not known, or not here
		case s.Watermark <= model.MinTimestamp:
			b.WriteString(", watermark has not moved")
		case s.Watermark < model.MaxTimestamp:
			fmt.Fprintf(&b, ", watermark %v", s.Watermark)
		}
	}
	if n := r.late(); n > 0 {
		fmt.Fprintf(&b, "; %d dropped as too late", n)
	}
	if n := r.windowless(); n > 0 {
		fmt.Fprintf(&b, "; %d in no window", n)
	}
	if n := r.Waiting(); n > 0 {
		fmt.Fprintf(&b, "; %d wait for side inputs", n)
	}
	if c := r.Checkpoints; c.Taken > 0 {
		fmt.Fprintf(&b, "; %d checkpoints, the last in %v", c.Taken, c.Last.Round(time.Millisecond))
	}
	if p := r.Checkpoints.Paging; p.Evicted > 0 || p.Over > 0 || p.Compressed > 0 {
		unit, shift := "MB", 20
		if p.Budget < 10<<20 {
			unit, shift = "kB", 10
		}
		fmt.Fprintf(&b, "; %d %s of %d for state in use, %d entries written out and %d read back", p.Resident>>shift, unit, p.Budget>>shift, p.Evicted, p.Loaded)
		if p.Compressed > 0 {
			fmt.Fprintf(&b, ", %d compressed", p.Compressed)
		}
		if p.Over > 0 {
			fmt.Fprintf(&b, ", %d times over", p.Over)
		}
	}
	if c := r.Checkpoints; c.InARow > 0 {
		text, _, _ := strings.Cut(c.LastFailure, "\n")
		fmt.Fprintf(&b, "; the last %d checkpoints failed: %s", c.InARow, text)
	}
	if s := r.Checkpoints.Shipping; s.To != "" {
		text, _, _ := strings.Cut(s.String(), "\n")
		b.WriteString("; " + text)
	}
	if n := r.Restart.Restarts; n > 0 {
		fmt.Fprintf(&b, "; started again %d times", n)
	}
	if r.SetAside > 0 {
		fmt.Fprintf(&b, "; %d set aside", r.SetAside)
	}
	for _, f := range r.Findings {
		switch f.Kind {
		case CommitHangs, StepHangs, CallHangs, WatermarkStands, FallsBehind: // the others are above
			fmt.Fprintf(&b, "; for %v: %s", r.Now.Sub(f.Since).Round(time.Second), f.What)
		}
	}
	fmt.Fprintf(&b, "; %v", r.Elapsed.Round(time.Millisecond))
	return b.String()
}
