package runners

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
)

// String returns a one-line summary of source progress, dropped elements, stalls and elapsed time.
func (r Report) String() string {
	var b strings.Builder
	if r.Member != nil && r.State != Finished && r.State != Stopped {
		b.WriteString(r.Member.String())
	}
	if r.Rebuild != nil {
		b.WriteString(r.Rebuild.String())
	}
	for _, s := range r.Sources {
		if b.Len() > 0 {
			b.WriteString("; ")
		}
		fmt.Fprintf(&b, "%s: %s", s.Name, plural.Format(s.Elements, "element"))
		if s.Total > 0 {
			fmt.Fprintf(&b, ", %d%%", min(100, s.Done*100/s.Total))
		}
		if n := s.idleSplitCount(); n > 0 {
			fmt.Fprintf(&b, ", %d of %s idle", n, plural.Format(len(s.Splits), "split"))
		}
		switch {
		case s.Watermark == 0, r.Member != nil && s.Watermark <= model.MinTimestamp && len(s.Splits) == 0: // the watermark is unknown, or another worker reads the source
		case s.Watermark <= model.MinTimestamp:
			b.WriteString(", watermark has not moved")
		case s.Watermark < model.MaxTimestamp:
			fmt.Fprintf(&b, ", watermark %v", s.Watermark)
		}
	}
	if n := r.lateElementCount(); n > 0 {
		fmt.Fprintf(&b, "; %d dropped as too late", n)
	}
	if n := r.windowlessElementCount(); n > 0 {
		fmt.Fprintf(&b, "; %d in no window", n)
	}
	if n := r.Waiting(); n == 1 {
		b.WriteString("; 1 waits for side inputs")
	} else if n > 0 {
		fmt.Fprintf(&b, "; %d wait for side inputs", n)
	}
	r.Checkpoints.writeSummary(&b)
	if n := r.Restart.Restarts; n > 0 {
		fmt.Fprintf(&b, "; restarted %s", plural.Format(n, "time"))
	}
	if r.SetAside > 0 {
		fmt.Fprintf(&b, "; %d quarantined", r.SetAside)
	}
	for _, f := range r.Findings {
		switch f.Kind {
		case ServerUnavailable, CommitHangs, StepHangs, CallHangs, TransactionHangs, WatermarkStalled, FallsBehind, ResultsLag: // the other kinds are covered above
			fmt.Fprintf(&b, "; for %v: %s", r.Now.Sub(f.Since).Round(time.Second), f.What)
		}
	}
	fmt.Fprintf(&b, "; %v", r.Elapsed.Round(time.Millisecond))
	return b.String()
}

// writeSummary appends the checkpoint part of a report's summary line.
func (c CheckpointReport) writeSummary(b *strings.Builder) {
	if c.Taken > 0 {
		b.WriteString("; " + plural.Format(c.Taken, "checkpoint"))
		switch {
		case c.Last >= time.Millisecond:
			fmt.Fprintf(b, ", the last in %v", c.Last.Round(time.Millisecond))
		case c.Last > 0: // 0 means unknown: the sinks may still be committing the first checkpoint
			b.WriteString(", the last in less than 1ms")
		}
	}
	if p := c.Paging; p.Evicted > 0 || p.Over > 0 || p.Compressed > 0 {
		unit, shift := "MB", 20
		if p.Budget < 10<<20 {
			unit, shift = "kB", 10
		}
		fmt.Fprintf(b, "; %d %s of %d for state in use, %s written out and %d read back", p.Resident>>shift, unit, p.Budget>>shift, plural.Format(p.Evicted, "entry"), p.Loaded)
		if p.Compressed > 0 {
			fmt.Fprintf(b, ", %d compressed", p.Compressed)
		}
		if p.Over > 0 {
			fmt.Fprintf(b, ", %s for memory", plural.Format(p.Over, "wait"))
		}
	}
	if c.InARow > 0 {
		text, _, _ := strings.Cut(c.LastFailure, "\n")
		kind := "checkpoint"
		if c.InARow > 1 {
			kind = plural.Format(c.InARow, kind)
		}
		fmt.Fprintf(b, "; the last %s failed: %s", kind, text)
	}
	if s := c.Shipping; s.To != "" {
		text, _, _ := strings.Cut(s.String(), "\n")
		b.WriteString("; " + text)
	}
}
