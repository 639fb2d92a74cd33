package runnertest

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/needs"
	"github.com/millrace/millrace/transforms"
)

// An example builds a pipeline that needs a capability. It gives the name to the transform with the need.
type example struct {
	build func(t *trial, name model.Option)
	// uses lists the capabilities without which the pipeline would be refused for another reason, or not have the need.
	uses []runners.Capability
}

var recoverable = []runners.Capability{runners.UnboundedInput, runners.Recovery}

var examples = map[runners.Capability]example{
	runners.UnboundedInput:     {func(t *trial, name model.Option) { write(t.read(new(feed), name)) }, nil},
	runners.Inboxes:            {func(t *trial, name model.Option) { write(readInbox(t, name)) }, nil},
	runners.BoundedTimeFilters: {func(t *trial, name model.Option) { write(replaceSoon(t, name)) }, nil},
	runners.Recovery:           {func(t *trial, name model.Option) { write(t.read(new(feed), name)) }, unbounded},
	runners.CompleteCommits: {func(t *trial, name model.Option) {
		write(hundredDividedBy(transforms.Table(t.read(new(feed))), name))
	}, recoverable},
	runners.EditDetection: {func(t *trial, name model.Option) {
		write(sum(transforms.Table(t.read(new(feed)), name)))
	}, recoverable},
	runners.MirrorCleanup: {func(t *trial, name model.Option) {
		writeTo(transforms.Table(t.read(boundedFeed("a=1"))), exclusiveMirror{newStore()}, name)
	}, nil},
	runners.Queries: {func(t *trial, name model.Option) {
		queries.Publish(sum(t.read(boundedFeed("a=1"))), "sums", name)
	}, nil},
	runners.BoundedAcknowledgements: {func(t *trial, name model.Option) {
		write(t.read(&feed{bounded: true, acknowledges: true}, name))
	}, nil},
	runners.SinkQuarantine: {func(t *trial, name model.Option) {
		writeTo(t.read(boundedFeed("a=1")), databaseTable{newStore()}, name)
	}, recoverable},
}

// buildNeed builds a pipeline that needs the capability, and returns the need that the runner must report.
func buildNeed(t *trial, capability runners.Capability) runners.UnmetNeed {
	const name = "Subject"
	declared := t.runner().Capabilities()
	if e, ok := examples[capability]; ok && declared.Has(e.uses...) {
		e.build(t, model.Name(name))
	} else {
		write(t.read(&feed{bounded: true, declared: []runners.Capability{capability}}, model.Name(name)))
	}

	// This package counts as library code, so its transforms have no line of their own.
	for _, n := range t.p.Nodes() {
		if strings.HasPrefix(n.Name, name) {
			n.Site = model.Site{File: "main.go", Line: 42}
		}
	}
	unmet := needs.Unmet(t.p, declared)
	i := slices.IndexFunc(unmet, func(u runners.UnmetNeed) bool { return u.Capability == capability && u.Line == "main.go:42" })
	if i < 0 {
		t.Fatalf("the example lacks the need; it has the needs %v and the error %v", unmet, t.p.Err())
	}
	return unmet[i]
}

// checkLack checks that the user learns of a missing capability, from Explain and at launch.
func checkLack(t *trial, capability runners.Capability) {
	need := buildNeed(t, capability)
	text, err := t.runner().Explain(t.p)
	if need.Refused {
		for method, err := range map[string]error{"Explain": err, "Submit": t.submit()} {
			if err == nil || !strings.Contains(err.Error(), need.String()) {
				t.Errorf("%s returned the error %v, want %q", method, err, need)
			}
		}
		return
	}
	if err != nil || !strings.Contains(text, need.String()) {
		t.Errorf("Explain lacks %q; it returned the error %v, and:\n%s", need, err, text)
	}

	// A weaker guarantee must not prevent the job from running.
	if slices.ContainsFunc(t.p.Collections(), func(c *model.Collection) bool { return c.Unbounded }) {
		out := write(t.read(new(feed).add(1, "a=1")))
		t.start()
		t.awaitRows(out, "a=1")
	} else {
		t.run()
	}
	if got := t.job.Report().Unmet; !slices.Contains(got, need) {
		t.Errorf("the report has the unmet needs %v, want %q", got, need)
	}
	warnings := t.countWarnings(need.Text, need.Line)
	if warnings != 1 {
		t.Errorf("the log has %d warnings for %q, want 1", warnings, need)
	}

	if capability == runners.Savepoints || capability == runners.Draining {
		checkRequestFails(t, capability == runners.Draining)
	}
}

// countWarnings returns the number of logged warnings with the given text and source location.
func (t *trial) countWarnings(text, location string) (count int) {
	for line := range strings.Lines(t.log.String()) {
		if strings.Contains(line, "level=WARN") && strings.Contains(line, text) && strings.Contains(line, location) {
			count++
		}
	}
	return count
}

// checkRequestFails checks that a running job rejects a request for a savepoint, and continues.
func checkRequestFails(previous *trial, drain bool) {
	t := newTrial(previous.T, previous.config)
	if !t.runner().Capabilities().Has(runners.UnboundedInput) {
		return
	}
	in := new(feed).add(1, "a=1")
	out := write(t.read(in))
	t.start()
	t.awaitRows(out, "a=1")
	if _, err := t.job.StopWithSavepoint(t.ctx, "", drain); err == nil {
		t.Fatalf("StopWithSavepoint with drain=%v has succeeded; return an error, or declare the capability", drain)
	}
	in.add(2, "b=2")
	t.awaitRows(out, "a=1 b=2")
}
