package distributed

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/digests"
	"github.com/millrace/millrace/internal/runner/fnapi"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/upgrade/explain"
)

// This file detects changed Go functions downstream of tables; see package digests. Each key group of a table checks them
// when another program opens it, before it processes an element. Package upgrade decides about the findings.

// recordStateID names the bag that has a [tableRecord] or a [jobRecord].
const recordStateID = "record"

// A tableRecord is saved with each key group of a table. Its JSON encoding is a stored format.
type tableRecord struct {
	digests.Record
	// Unverified names the consumers about which a deployment has warned.
	Unverified []string `json:"unverified,omitempty"`
}

func (r *bundleContext) recordBag(transform string, g int) fnapi.Bag {
	return fnapi.Bag{Transform: transform, Cell: recordStateID, Key: r.encodedKey(g)}
}

func (r *bundleContext) replaceRecord(transform string, g int, record []byte) {
	bag := r.recordBag(transform, g)
	r.Clear(bag)
	r.AppendToBag(bag, fnapi.AppendBytes(nil, record))
}

// tapTable makes the step's tasks observe the rows of the stage's table, if it has one and the job can be upgraded.
func (k *keyedStep) tapTable() {
	if !k.HasRecords {
		return
	}
	k.job = new(*k.job)
	k.job.AllowPartial = k.AllowPartial
	for _, t := range digests.Tables(k.job) {
		if t.Stage.ID == k.Stage {
			k.job.Taps = map[int][]*engine.Tap{k.Stage: t.Taps}
			k.table = t
		}
	}
}

// restoreDigests reads the record of a table's key group, and checks the functions if another program has saved it.
func (b *keyedBundle) restoreDigests(g int, t *keyGroupTask, readSaved savedTaskReader) error {
	if b.table == nil {
		return nil
	}
	head := b.table.Stage.Head
	encoded, err := readStateLog(b.bundle, b.bundle.recordBag(b.transformID, g))
	if err == nil && len(encoded) > 0 {
		err = json.Unmarshal(encoded, &t.record)
	}
	if err != nil {
		return fmt.Errorf("%v: %s: reading the digests of its rows: %w", head.Site, head.Name, err)
	}
	t.savedRecord = encoded

	var findings []upgrade.Finding
	if current := b.w.program(); t.record.Program != current {
		saved, err := readSaved()
		if err != nil {
			return err
		}

		// The digests lack the failing rows, which are counted already.
		job := *b.job
		job.OnRowFailure = func(engine.RowFailure) {}
		job.MayWithhold = t.failing.HasRestoredRows
		findings, err = t.record.Replace(b.w.ctx, b.table, saved, func() (blocks.Replay, error) {
			return job.Replay(b.w.ctx, saved, b.table.Edges, b.table.Taps, nil)
		})
		if err != nil {
			return err
		}
		t.record.Program = current
	}
	t.record.Unverified, err = b.bundle.applyFindings(b.transformID, findings, t.record.Unverified, b.AllowPartial)
	return err
}

// saveDigests adds the rows that a bundle has emitted to the record.
func (b *keyedBundle) saveDigests(g int, t *keyGroupTask, changes []engine.TapChange) {
	if b.table == nil {
		return
	}
	t.record.Add(b.table, changes)
	encoded, _ := json.Marshal(t.record) // strings and integers always have an encoding
	if !bytes.Equal(encoded, t.savedRecord) {
		b.bundle.replaceRecord(b.transformID, g, encoded)
		t.savedRecord = encoded
	}
}

// errRefused marks a failure that every restart would repeat. The submitting process finds its text in Flink's exceptions.
var errRefused = errors.New("distributed: the program cannot continue the saved state")

func refusalOf(c upgrade.Change) error {
	return fmt.Errorf("%w: %s: %s: %s", errRefused, c.Site, c.Name, explain.Refusal(c))
}

// decideFinding returns the change for the consumer of a finding, or the zero Change if the finding is harmless.
func decideFinding(job *upgrade.Job, f upgrade.Finding, allowPartial []string) upgrade.Change {
	for _, c := range upgrade.DecideFindings(job, []upgrade.Finding{f}, blocks.SavepointCapabilities(allowPartial)).Changes {
		if c.Name == f.Consumer {
			c.IsReminder = f.Reason == upgrade.SavepointWasUnverified
			return c
		}
	}
	return upgrade.Change{}
}

// applyFindings returns an error if a finding refuses the program, and otherwise reports the unverified consumers. It takes and
// returns the names of those that stay unverified across deployments.
func (r *bundleContext) applyFindings(transform string, findings []upgrade.Finding, earlier, allowPartial []string) (lasting []string, err error) {
	pipeline := r.w.job.Plan.Pipeline
	for _, name := range earlier {
		if nodeNamed(pipeline, name) != nil {
			findings = append(findings, upgrade.Finding{Consumer: name, Reason: upgrade.SavepointWasUnverified})
		}
	}

	for _, f := range findings {
		c := decideFinding(r.w.unverified.described(), f, allowPartial)
		switch {
		case c.Verdict == upgrade.Refused:
			return nil, refusalOf(c)
		case c.Unverified != nil && !c.IsAccepted:
			lasting = append(lasting, f.Consumer)
			r.w.unverified.add(f)
			r.Counter(transform, metricNamespace, findingMetric(pipeline, f)).Add(1)
		}
	}
	return upgrade.SortedSet(lasting), nil
}
