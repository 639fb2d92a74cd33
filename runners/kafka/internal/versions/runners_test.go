package versions_test

import (
	"encoding/json"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/runner/digests"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
)

// This file writes each runner's record of the old program, and lets the runner compare the new program with it.

var allRunners = []struct {
	name   string
	decide func(*testing.T, edit) *runners.PlanDiff
}{
	{"direct runner", onDirect},
	{"Kafka workers", onKafka},
	{"`-restore` on Kafka", onKafkaRestore},
	{"Flink", onFlink},
}

func (build program) pipeline() *model.Pipeline {
	p := new(model.Pipeline)
	build(p)
	return p
}

// digestOf stands for a replay. It assumes other rows if the names of the tables or the code on the way to an input differ.
func digestOf(in *describe.Input) engine.Digest {
	h := fnv.New64a()
	for _, tap := range in.Taps {
		fmt.Fprint(h, describe.TableNames(tap))
	}
	for _, edge := range in.EdgesToTaps() {
		fmt.Fprint(h, plan.LogicOf(edge.Node), lineage.FunctionMarks(edge.Node))
	}
	return engine.Digest{Rows: 1, Sum: h.Sum64()}
}

// manifestOf returns the manifest of a checkpoint of p.
func manifestOf(p *model.Pipeline) *checkpoint.Manifest {
	job := must(blocks.NewJob(p, 1))
	m := &checkpoint.Manifest{ID: 1, Program: "old", Transforms: compat.NewFreshPlan(job.Plan).Transforms}
	for _, s := range job.Plan.Stages {
		if s.Head.Class == model.Source {
			m.Sources = append(m.Sources, checkpoint.Source{Name: s.Head.Name})
		}
		var identity struct{ Cells map[string][]string }
		if err := json.Unmarshal(must(job.CheckCompatibility(s.ID, nil)).Identity, &identity); err != nil {
			panic(err)
		}
		for _, name := range slices.Sorted(maps.Keys(identity.Cells)) {
			m.Cells = append(m.Cells, checkpoint.Cell{Name: name, Schemas: identity.Cells[name]})
		}
	}

	u := compat.NoUpgrade(job.Plan)
	for _, in := range u.Inputs {
		if in.IsFromTable() {
			addInput(&m.Transforms[in.Node.ID], in, u.Describe(in))
		}
	}
	return m
}

func addInput(t *checkpoint.Transform, in *describe.Input, record checkpoint.TableInput) {
	digest := digestOf(in)
	for _, tap := range in.Taps {
		saved := checkpoint.Tap{Rows: digest.Rows, Sum: digest.Sum, From: describe.TableNames(tap), Schema: describe.SchemaText(tap)}
		if tap.KeepsRows {
			saved.Ledger = checkpoint.FirstLedgerID
		}
		record.Taps = append(record.Taps, saved)
	}
	for range in.Checks {
		record.Checks = append(record.Checks, checkpoint.Tap{Rows: digest.Rows, Sum: digest.Sum})
	}
	t.Tables = append(t.Tables, record)
	if d := mirror.Of(in.Node); d != nil {
		t.Destination = new(compat.DescribeDestination(d))
	}
}

func compareWithCheckpoint(e edit, o compat.Options) *compat.Upgrade {
	o.Program = "new"
	o.AllowPartial = e.allowPartial
	from := checkpoint.Inspection{Manifest: manifestOf(e.before.pipeline()), SinksCommitted: true}
	return must(compat.Compare(must(plan.New(e.after.pipeline())), from, o))
}

func onDirect(_ *testing.T, e edit) *runners.PlanDiff {
	u := compareWithCheckpoint(e, compat.Options{})
	replay := &compat.Replay{Digests: map[*engine.Tap]engine.Digest{}}
	inputs, _, _ := u.Verifiable()
	for _, in := range inputs {
		for _, tap := range in.TapsAndChecks() {
			replay.Digests[tap] = digestOf(in)
		}
	}
	u.Classify(replay)
	return u.Diff
}

func onKafkaRestore(_ *testing.T, e edit) *runners.PlanDiff {
	return compareWithCheckpoint(e, compat.Options{NoReplay: true}).Diff
}

func onKafka(t *testing.T, e edit) *runners.PlanDiff {
	newJob := func(build program, executable string) (*blocks.Job, compat.Options) {
		p := build.pipeline()
		job := must(keygroup.NewJob(p, 1, func(*model.Node) bool { return false }))
		return job, compat.Options{Program: digests.ProgramOf(p, executable), AllowPartial: e.allowPartial}
	}
	before, o := newJob(e.before, "old")
	last := must(versions.FromJob(before))
	last.Program = o.Program
	last = must(versions.Decode(last.Encode()))

	after, o := newJob(e.after, "new")
	_, diff, err := versions.NewSuccessor(after, last, o)
	var findings []upgrade.Finding
	if must(diff, err).Err(true) == nil {
		findings = changedDigests(before, after)
	}
	if err := versions.AddFindings(diff, after, last, o, findings); err != nil {
		t.Fatal(err)
	}
	return diff
}

// changedDigests returns what the key groups find when they replay their tables.
func changedDigests(before, after *blocks.Job) (findings []upgrade.Finding) {
	for _, old := range describe.Inputs(before.Plan.Pipeline) {
		for _, in := range describe.Inputs(after.Plan.Pipeline) {
			if in.Node.Name == old.Node.Name && in.Port == old.Port && digestOf(in) != digestOf(old) {
				findings = append(findings, upgrade.Finding{Consumer: in.Node.Name, Reason: upgrade.OtherRowsOf, Origin: in.Origins[0].Producer.Name})
			}
		}
	}
	return findings
}

// onFlink restores each stage that has kept its name. Flink itself decides about the stages that were added or removed.
func onFlink(t *testing.T, e edit) *runners.PlanDiff {
	diff := new(runners.PlanDiff)
	logs := map[string][]byte{}
	for _, build := range []program{e.before, e.after} {
		job := must(blocks.NewJob(build.pipeline(), 1))
		job.AllowPartial = e.allowPartial
		for _, s := range job.Plan.Stages {
			if s.Head.Class == model.Source {
				continue
			}
			task, err := job.Open(t.Context(), s.ID, 0, logs[s.Head.Name])
			if err != nil {
				_, reason, isRefusal := strings.Cut(err.Error(), "reading its state: ")
				if !isRefusal {
					t.Fatal(err)
				}
				diff.Changes = append(diff.Changes, runners.PlanChange{Verdict: runners.Refused, What: "state", Name: s.Head.Name, Details: []string{reason}})
				continue
			}
			task.RequestFullSnapshot()
			logs[s.Head.Name] = must(task.FinishBundle()).Log
			task.Close()
		}
	}
	if diff.Changes != nil {
		return diff
	}

	before := must(blocks.NewJob(e.before.pipeline(), 1))
	after := must(blocks.NewJob(e.after.pipeline(), 1))
	can := blocks.SavepointCapabilities(e.allowPartial)
	decision := must(must(compat.DescriptionOf(before.Describe())).DecideSavepoint(after.Describe(), can))
	changes := slices.DeleteFunc(decision.Changes, func(c upgrade.Change) bool { return c.Verdict != upgrade.Refused && c.Partial == nil })
	for _, c := range upgrade.DecideFindings(after.Describe(), changedDigests(before, after), can).Changes {
		if c.Verdict == upgrade.Refused {
			changes = append(changes, c)
		}
	}
	compat.SetChanges(diff, upgrade.Decision{Changes: changes})
	return diff
}
