package versions_test

import (
	"os"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
	"github.com/millrace/millrace/transforms"
)

// The samples are records of the programs before these edits. Release b1ae837f has written those that end in .summaries. The
// others have the description, which Flink stores too. Never replace a sample.
var sampledEdits = map[string]string{
	"combiner": "table: change a combiner",
	"mirror":   "table: change a mirror's key",
	"sql":      "SQL on a table: change a filter",
}

func TestStoredRecordsResumeAndRevealEdits(t *testing.T) {
	for sample, name := range sampledEdits {
		e := documentedEdits[slices.IndexFunc(documentedEdits, func(e edit) bool { return e.name == name })]
		for _, form := range []string{"summaries", "description"} {
			last := must(versions.Decode(must(os.ReadFile("testdata/" + sample + "." + form))))
			if (last.Description != nil) != (form == "description") {
				t.Errorf("%s.%s is read as the other form", sample, form)
			}
			next, diff := succeed(e.before, last)
			if summarize(diff) != "continues" {
				t.Errorf("%s.%s: the unchanged program gives\n%s", sample, form, format(diff))
			}

			// Only a description is certain to reveal an edit. The unchanged program has stored one.
			records := []*versions.Version{next}
			if form == "description" {
				records = append(records, last)
			}
			for _, record := range records {
				if _, diff := succeed(e.after, record); summarize(diff) != "refused" {
					t.Errorf("%s.%s: the edit gives\n%s", sample, form, format(diff))
				}
			}
		}
	}
}

// succeed returns the record that a program stores after last, and its changes.
func succeed(build program, last *versions.Version) (*versions.Version, *runners.PlanDiff) {
	job := must(keygroup.NewJob(build.pipeline(), 1, func(*model.Node) bool { return false }))
	next, diff, err := versions.NewSuccessor(job, last, compat.Options{Program: "new"})
	return must(versions.Decode(must(next, err).Encode())), diff
}

func TestCopyingTheRowsOfAMirrorDoesNotExcuseAnotherEdit(t *testing.T) {
	last := must(versions.Decode(must(os.ReadFile("testdata/mirror.description"))))
	revised := apply(double, transforms.KeepsKeys(), model.Revision("2"))
	for want, build := range map[string]program{"partial": table(write("copy", "id")), "refused": table(revised, write("copy", "id"))} {
		job := must(keygroup.NewJob(build.pipeline(), 1, func(*model.Node) bool { return false }))
		_, diff, err := versions.NewSuccessor(job, last, compat.Options{AllowChangedIO: true})
		if summarize(must(diff, err)) != want {
			t.Errorf("want %q, got\n%s", want, format(diff))
		}
	}
}
