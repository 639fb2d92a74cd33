package rehearse

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/rehearsal/protocol"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/util/oneline"
	"github.com/millrace/millrace/internal/util/plural"
)

// A report is the result of a rehearsal.
type report struct {
	checkpoint *checkpoint.Manifest
	request    protocol.Request
	results    [numRuns]*protocol.Result // nil for a run that did not take place
	sinks      map[string]*sinkDiff      // omits sinks that received no elements
}

func (r *report) countDiffs(k diffKind) (n int) {
	for _, d := range r.sinks {
		n += d.counts[k]
	}
	return n
}

// inputMismatches returns a message for each source whose input in the new run or the control run differed from its
// input in the old run.
func (r *report) inputMismatches() (list []string) {
	for run := newRun; run < numRuns && r.results[run] != nil; run++ {
		for _, name := range slices.Sorted(maps.Keys(r.results[oldRun].Inputs)) {
			previous := r.results[oldRun].Inputs[name]
			switch now, ok := r.results[run].Inputs[name]; {
			case !ok:
			case now.ElementCount() != previous.ElementCount():
				list = append(list, fmt.Sprintf("source %s: the %s run read %d elements instead of %d", oneline.Escape(name), runNames[run], now.ElementCount(), previous.ElementCount()))
			case now.Type == previous.Type && now.Digest != previous.Digest:
				list = append(list, fmt.Sprintf("source %s: the %s run read different values; the input has changed, or is decoded differently", oneline.Escape(name), runNames[run]))
			}
		}
	}
	return list
}

// doubts returns the reasons why real jobs may differ although the recorded output is equal.
func (r *report) doubts() (list []string) {
	before, after := r.results[oldRun], r.results[newRun]
	for _, name := range sortedKeys(before.Inputs, after.Inputs) {
		if before.Inputs[name].Unread != "" || after.Inputs[name].Unread != "" {
			list = append(list, fmt.Sprintf("source %s was not read", oneline.Escape(name)))
		}
	}
	for _, name := range sortedKeys(before.Timers, after.Timers) {
		if a, b := before.Timers[name], after.Timers[name]; a.Sum != b.Sum || a.Latest != b.Latest {
			list = append(list, fmt.Sprintf("%s sets different timers (old: %s; new: %s)", oneline.Escape(name), timersText(a), timersText(b)))
		}
	}
	for _, name := range sortedKeys(before.Tags, after.Tags) {
		if before.Tags[name] != after.Tags[name] {
			list = append(list, fmt.Sprintf("the struct tags of the elements of sink %s have changed", oneline.Escape(name)))
		}
	}
	return list
}

func timersText(t protocol.Timers) string {
	if t.Set == 0 {
		return "none"
	}
	return fmt.Sprintf("%d, the latest for %v", t.Set, t.Latest)
}

// writeGaps lists the behavior that the rehearsal did not exercise.
func (r *report) writeGaps(b *strings.Builder) {
	b.WriteString("\nnot exercised:\n")
	before, after := r.results[oldRun], r.results[newRun]
	for _, name := range sortedKeys(before.Inputs, after.Inputs) {
		if reason := cmp.Or(after.Inputs[name].Unread, before.Inputs[name].Unread); reason != "" {
			fmt.Fprintf(b, "  new input of source %s: %s\n", oneline.Escape(name), oneline.Escape(reason))
		}
	}
	for _, name := range sortedKeys(before.Timers, after.Timers) {
		if n := max(before.Timers[name].Unfired, after.Timers[name].Unfired); n > 0 {
			fmt.Fprintf(b, "  %s that %s set\n", plural.Format(int(n), "processing-time timer"), oneline.Escape(name))
		}
	}
	b.WriteString("  the passing of processing time: timers, triggers and TTLs that are not yet due\n")
	if r.request.AdvanceWatermarks {
		b.WriteString("  other orders of the splits and sources, in which other elements may be late\n")
	} else {
		b.WriteString("  advancing watermarks: windows and event-time timers fired only at the end of the input; pass -advance-watermarks\n")
	}
	b.WriteString("  the sinks' own formatting, and the timestamps of their elements\n")
}

func (r *report) outcome() Outcome {
	outcome, _ := r.conclusion()
	return outcome
}

func (r *report) conclusion() (Outcome, string) {
	uncertain, results := r.countDiffs(timingDependent)+r.countDiffs(nondeterministic), 0
	for _, d := range r.sinks {
		results += d.keyWindowCount
	}
	switch {
	case len(r.inputMismatches()) > 0:
		return Inconclusive, "inconclusive: the runs did not read the same input"
	case r.countDiffs(changed) > 0:
		return Different, fmt.Sprintf("different: %d of %s", r.countDiffs(changed), plural.Format(results, "result"))
	case !slices.Equal(slices.Sorted(slices.Values(r.results[oldRun].Sinks)), slices.Sorted(slices.Values(r.results[newRun].Sinks))):
		return Different, "different: the programs have different sinks"
	case uncertain > 0:
		return Inconclusive, fmt.Sprintf("inconclusive: timing may explain all differences, in %d of %s", uncertain, plural.Format(results, "result"))
	case len(r.doubts()) > 0:
		return Inconclusive, fmt.Sprintf("inconclusive: no difference in %s, but %s", plural.Format(results, "result"), strings.Join(r.doubts(), "; "))
	case results == 0:
		return Inconclusive, "inconclusive: neither program produced output; use an older checkpoint or savepoint"
	}
	return Equal, "equal: " + plural.Format(results, "result")
}

func (r *report) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "checkpoint %d of %s\n", r.checkpoint.ID, r.checkpoint.Created.UTC().Format(time.RFC3339))
	r.writeInputs(&b)
	before, after := r.results[oldRun].Sinks, r.results[newRun].Sinks
	for _, name := range sortedUnion(before, after) {
		d := cmp.Or(r.sinks[name], new(sinkDiff))
		fmt.Fprintf(&b, "\nsink %s%s: %s, %d different\n", oneline.Escape(name), onlyInOneProgramNote(slices.Contains(before, name), slices.Contains(after, name)),
			plural.Format(d.keyWindowCount, "result"), d.counts[changed]+d.counts[timingDependent]+d.counts[nondeterministic])
		d.write(&b)
	}
	r.writeGaps(&b)
	_, text := r.conclusion()
	fmt.Fprintf(&b, "\n%s\n", text)
	return b.String()
}

func (r *report) writeInputs(b *strings.Builder) {
	before, after := r.results[oldRun].Inputs, r.results[newRun].Inputs
	for _, name := range sortedKeys(before, after) {
		in, inOld := before[name]
		now, inNew := after[name]
		if !inOld {
			in = now
		}
		fmt.Fprintf(b, "source %s%s: %s", oneline.Escape(name), onlyInOneProgramNote(inOld, inNew), plural.Format(int(in.ElementCount()), "element"))
		if in.Limited {
			fmt.Fprintf(b, "; a split has reached -limit %d", r.request.Limit)
		}
		if inNew && now.Type != in.Type {
			b.WriteString("; the element type has changed, so only the number of elements was verified")
		}
		b.WriteString("\n")
	}
	for _, mismatch := range r.inputMismatches() {
		fmt.Fprintf(b, "INPUT DIFFERS: %s\n", mismatch)
	}
}

func sortedKeys[V any](a, b map[string]V) []string {
	return sortedUnion(slices.Collect(maps.Keys(a)), slices.Collect(maps.Keys(b)))
}

func sortedUnion(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

func onlyInOneProgramNote(inOld, inNew bool) string {
	switch {
	case !inNew:
		return " (only in the old program)"
	case !inOld:
		return " (only in the new program)"
	}
	return ""
}

var kindLabels = [numDiffKinds]string{timingDependent: " (timing: has early or late panes)", nondeterministic: " (nondeterministic: two runs of the old program differ too)"}

func (d *sinkDiff) write(b *strings.Builder) {
	if d.nondeterministicCount > 0 && d.counts[changed] > 0 {
		fmt.Fprintf(b, "  two runs of the old program differ in %s, so unlabelled differences may be nondeterministic too\n", plural.Format(d.nondeterministicCount, "result"))
	}
	for k, examples := range d.examples {
		for _, g := range examples {
			fmt.Fprintf(b, "  key %s", abbreviate(g.key))
			if g.window != "" {
				fmt.Fprintf(b, " in %s", g.window)
			}
			fmt.Fprintf(b, "%s\n", kindLabels[k])
			g.writeValues(b, oldRun)
			g.writeValues(b, newRun)
		}
		if omitted := d.counts[k] - len(examples); omitted > 0 {
			fmt.Fprintf(b, "  and %d more%s; raise -show to list them\n", omitted, kindLabels[k])
		}
	}
}

func (g *keyWindowDiff) writeValues(b *strings.Builder, run int) {
	for _, v := range g.values[run] {
		fmt.Fprintf(b, "    %s: ", runNames[run])
		if v.count < 0 {
			b.WriteString("retracts ")
		}
		b.WriteString(abbreviate(v.text))
		if times := max(v.count, -v.count); times > 1 {
			fmt.Fprintf(b, " (%d times)", times)
		}
		b.WriteString("\n")
	}
	if g.omitted[run] > 0 {
		fmt.Fprintf(b, "    %s: and %d more\n", runNames[run], g.omitted[run])
	}
}

// maxValueTextLen is the number of bytes of a key or value that are printed.
const maxValueTextLen = 2000

func abbreviate(text string) string {
	if len(text) <= maxValueTextLen {
		return text
	}
	return strings.ToValidUTF8(text[:maxValueTextLen], "") + "..."
}
