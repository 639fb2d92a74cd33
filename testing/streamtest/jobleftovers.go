package streamtest

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/state/inspect"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/internal/util/valuetext"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/internal/contracts"
)

// WantNoState asserts that no key has state or timers, which finds a function that forgets to clear a cell. First advance the
// watermark, or the clock, past the last timer, window and expiry. The failure lists the remaining state, and does not stop the
// test.
//
// It checks all transforms, or only the named ones with their parts. Name some if others keep state by design, as tables do.
// Side inputs and the positions of sources are not state of a key.
//
// It takes a checkpoint, as reading a [State] does. After [Job.End] it fails, because the end of the input also releases state
// that has leaked.
func (j *Job) WantNoState(t testing.TB, names ...string) {
	t.Helper()
	saved, err := inspect.Open(j.exportCheckpoint())
	if err != nil {
		j.t.Fatalf("WantNoState: %v", err)
	}
	text, err := describeLeftovers(saved, j.running.Pipeline(), names)
	if err := errors.Join(err, saved.Close()); err != nil {
		j.t.Fatalf("WantNoState: %v", err)
	}
	if text != "" {
		t.Error("the job still has state\n" + text +
			"advance the watermark or the clock past all timers and windows; clear each cell when its key is done, or let the cell expire\n" +
			j.running.Status())
	}
}

var errInputEnded = errors.New("the end of the input has released all state, even if it had leaked; advance the watermark instead of ending the sources")

// describeLeftovers lists the keyed state of the named transforms, or of all. It returns "" if there is none.
func describeLeftovers(saved *inspect.Checkpoint, p *model.Pipeline, names []string) (string, error) {
	if saved.Manifest.Finished {
		return "", errInputEnded
	}

	states := map[string][]*inspect.State{}
	for _, s := range saved.States {
		if s.Keyed() {
			states[s.Transform.Name] = append(states[s.Transform.Name], s)
		}
	}
	stateful := slices.DeleteFunc(slices.Clone(p.Nodes()), func(n *model.Node) bool { return states[n.Name] == nil || collectsSidePanes(n) })

	// The name of a stateless transform would make the assertion pass without checking anything.
	for _, name := range names {
		if !slices.ContainsFunc(stateful, func(n *model.Node) bool { return contracts.IsNamed(p, n, name) }) {
			var valid []string
			for _, n := range stateful {
				valid = append(valid, contracts.NameOf(p, n))
			}
			return "", fmt.Errorf("the pipeline has no transform %q with keyed state; use one of %q", name, slices.Compact(valid))
		}
	}

	var b strings.Builder
	for _, n := range stateful {
		if len(names) > 0 && !contracts.IsNamed(p, n, names...) {
			continue
		}
		stage, _ := saved.Stage(n.Name)
		if len(names) > 0 && stage.Watermark == model.MaxTimestamp {
			return "", fmt.Errorf("%q: %w", contracts.NameOf(p, n), errInputEnded)
		}

		entries, err := describeEntries(states[n.Name])
		if err != nil {
			return "", err
		}
		if entries != "" {
			fmt.Fprintf(&b, "%v: %q, %s:\n%s", n.Site, contracts.NameOf(p, n), describeWatermark(stage.Watermark), entries)
		}
	}
	return b.String(), nil
}

// collectsSidePanes reports whether n is the GroupByKey with which a view assembles each pane of a triggered side input, such
// as a load of a lookup. Its one key stays for as long as the side input does.
func collectsSidePanes(n *model.Node) bool {
	if n.Kind != "GroupByKey" || len(n.Outputs[0].Consumers) != 1 {
		return false
	}
	panes := n.Outputs[0].Consumers[0].Node
	if panes.Site != n.Site || len(panes.Outputs) != 1 || contracts.HasUserFunction(panes) {
		return false
	}
	return !slices.ContainsFunc(panes.Outputs[0].Consumers, func(c model.Consumer) bool {
		return !c.Node.Traits.LooksUp || c.Node.Inputs[0] == panes.Outputs[0]
	})
}

func describeWatermark(w model.Timestamp) string {
	if w == model.MinTimestamp {
		return "which has no watermark yet"
	}
	return "at the watermark " + w.String()
}

// describeEntries lists the first keys and windows of a transform's states.
func describeEntries(states []*inspect.State) (string, error) {
	var entries []string
	for _, s := range states {
		err := s.Export(func(r *inspect.Record) error {
			entries = append(entries, describeEntry(r))
			return nil
		})
		if err != nil {
			return "", err
		}
	}

	// The stored order depends on the hashes of the keys.
	slices.Sort(entries)
	const maxEntries = 10
	if omitted := len(entries) - maxEntries; omitted > 0 {
		entries = append(entries[:maxEntries], fmt.Sprintf("  and %s\n", plural.Format(omitted, "other key")))
	}
	return strings.Join(entries, ""), nil
}

func describeEntry(r *inspect.Record) string {
	var b strings.Builder
	fmt.Fprintf(&b, "  key %s", shortJSON(r.Key))
	if r.Window != nil && model.Window(*r.Window) != model.GlobalWindow {
		fmt.Fprintf(&b, " in the window %v", model.Window(*r.Window))
	}
	b.WriteString("\n")

	for _, name := range slices.Sorted(maps.Keys(r.Cells)) {
		fmt.Fprintf(&b, "    cell %q: %s\n", name, shortJSON(r.Cells[name]))
	}
	for _, t := range r.Timers {
		fmt.Fprintf(&b, "    timer %v (%s)\n", Timer{string(t.Name), string(t.Tag), t.At.Time()}, t.Clock)
	}
	for _, value := range append(r.PartialValues, r.Value) {
		if value != nil {
			fmt.Fprintf(&b, "    value: %s\n", shortJSON(value))
		}
	}
	return b.String()
}

func shortJSON(text json.RawMessage) string {
	const maxBytes = 200
	return valuetext.Format(string(text), maxBytes)
}
