package scriptedjob

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
)

// Status describes the usual reasons for a missing result: watermarks, event times and dropped elements.
func (j *Job) Status() string {
	var b strings.Builder
	fmt.Fprintf(&b, "the clock is at %v", model.TimestampOf(j.Now()))
	if !j.IsRunning() {
		b.WriteString(", and the job is not running")
	}
	b.WriteString("\n")
	for _, r := range j.process.readers {
		if lookup, isLookup := r.Reader.(*lookupReader); isLookup {
			fmt.Fprintf(&b, "  %s: %s\n", lookup.table.Input, lookup.status())
		} else if r.source.feed != nil {
			fmt.Fprintf(&b, "  %s: %s\n", r.id, r.status())
		}
	}

	for _, n := range j.process.drops() {
		fmt.Fprintf(&b, "  %v\n", n)
	}
	return b.String()
}

func (r *reader) status() string {
	text := plural.Format(r.Progress().Done, "record")
	if r.earliest <= r.latest {
		text += fmt.Sprintf(", event times from %v to %v", r.earliest, r.latest)
		if r.isResumed {
			text += " since the restart"
		}
	}
	switch {
	case r.isClosed:
		return text
	case r.source.inputs[0].hasNoWatermark():
		return text + ", and the source has no watermarks"
	case r.watermark == model.MinTimestamp:
		text += ", no watermark yet"
	default:
		text += fmt.Sprintf(", watermark %v", r.watermark)
	}

	for _, other := range r.source.process.readers {
		if other.source == r.source && other.watermark > r.watermark && r.watermark == r.source.sentWatermark() {
			return text + "; it holds back the other partitions until it has later records or is idle (IdleAfter or FollowClock; in SQL, idle_timeout or follow_clock)"
		}
	}
	return text
}
