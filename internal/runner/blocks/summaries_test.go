package blocks_test

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/upgrade/explain"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// openTable restores the stage of a table with the named consumers, and returns its log.
func openTable(t *testing.T, log []byte, readers []string) ([]byte, error) {
	t.Helper()
	var p model.Pipeline
	orders := transforms.Table(transforms.Create(&p, model.KVOf("ann", 1)), model.Name("orders"))
	for _, name := range readers {
		transforms.CombinePerKey(orders, transforms.Sum, model.Name(name))
	}
	j, err := blocks.NewJob(&p, 1)
	if err != nil {
		t.Fatal(err)
	}
	task, err := j.Open(t.Context(), 1, 0, log)
	if err != nil {
		return nil, err
	}
	defer task.Close()
	task.RequestFullSnapshot()
	result, err := task.FinishBundle()
	return result.Log, err
}

// The samples are logs whose headers have the key "readers". An empty list must not be taken for a missing one.
func TestStoredReadersRevealANewConsumer(t *testing.T) {
	for path, readers := range map[string][]string{"testdata/onereader": {"sum"}, "testdata/noreaders": nil} {
		sample, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		log, err := openTable(t, sample, readers)
		if err != nil || strings.Contains(string(log), `"readers"`) {
			t.Errorf("%s with the same readers gives the error %v and the log %q", path, err, log)
		}
		_, err = openTable(t, sample, append(readers, "added"))
		if err == nil || !strings.Contains(err.Error(), "added: it is new, and would miss the existing rows") {
			t.Errorf("%s with another reader: %v", path, err)
		}
	}
}

// union returns a job with a sum for each branch of a union. A branch is a table, a filter and a label, as in "a>x".
func union(t *testing.T, branches string) *blocks.Job {
	t.Helper()
	var p model.Pipeline
	rows := transforms.Create(&p, model.KVOf("ann", 1))
	for i, branch := range strings.Fields(branches) {
		transforms.CombinePerKey(rows, transforms.Sum, model.Name(fmt.Sprint("q/sum ", i)))
		plan.Annotate(p.Nodes()[len(p.Nodes())-1], &plan.Operator{
			Title: "the sum of " + branch, Scope: "q", Base: "sum", Inputs: branch[:1], Filters: branch[:2], Rows: branch[:2], Use: branch[2:],
		})
	}
	j, err := blocks.NewJob(&p, 1)
	if err != nil {
		t.Fatal(err)
	}
	return j
}

// refusalByDescription returns the reasons why a job cannot continue from the description of another.
func refusalByDescription(t *testing.T, before, after *blocks.Job) (reasons string) {
	description, err := compat.DescriptionOf(before.Describe())
	if err != nil {
		t.Fatal(err)
	}
	decision, err := description.DecideSavepoint(after.Describe(), blocks.SavepointCapabilities(nil))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range decision.Changes {
		if c.Verdict == upgrade.Refused {
			reasons += explain.Refusal(c)
		}
	}
	return reasons
}

// refusalByHeader is like refusalByDescription, for a log of the first sum whose header summarizes the parts.
func refusalByHeader(t *testing.T, before, after *blocks.Job) string {
	const firstSum = 1
	parts := map[string]blocks.QueryPart{}
	for _, n := range before.Describe().Nodes {
		if o := n.SQL; o != nil {
			parts[n.Name] = blocks.QueryPart{Title: o.Title, Role: "sum", Inputs: o.Inputs, Filters: o.Filters, Rows: o.Rows, Use: o.Use}
		}
	}
	c, err := before.CheckCompatibility(firstSum, nil)
	if err != nil {
		t.Fatal(err)
	}
	encoded, _ := json.Marshal(parts)
	header := fmt.Appendf(nil, `{"parts":%s,%s`, encoded, c.Identity[1:])

	task, err := after.Open(t.Context(), firstSum, 0, blocks.LogWithHeader(header))
	if err != nil {
		return err.Error()
	}
	task.Close()
	return ""
}

func TestStateStaysWithItsPartOfAStatement(t *testing.T) {
	for name, c := range map[string]struct{ before, after, refusal string }{
		"unchanged":              {"a>x b>y", "a>x b>y", ""},
		"equal branches":         {"a>x a>x", "a>x a>x", ""},
		"appended branch":        {"a>x", "a>x a<y", ""},
		"edited label":           {"a>x a<y", "a>z a<y", ""},
		"edited filter":          {"a>x a<y", "a=x a<y", ""},
		"edited branch":          {"a>x a<y", "a=z a<y", ""},
		"swapped tables":         {"a>x b>y", "b>y a>x", "the state of another part: the sum of a>x"},
		"swapped filters":        {"a>x a<x", "a<x a>x", "the state of another part"},
		"swapped and relabelled": {"a>x a<y", "a<v a>w", "the state of another part"},
		"inserted branch":        {"a>x", "a<y a>x", "the state of another part"},
		"removed branch":         {"a>x a<y", "a<y", "a similar part"},
		"two edited branches":    {"a>x a<y", "a=v a!w", "a similar part"},
		"other table":            {"a>x", "b>x", "has read other tables"},
	} {
		t.Run(name, func(t *testing.T) {
			before := union(t, c.before)
			after := union(t, c.after)
			for record, got := range map[string]string{"description": refusalByDescription(t, before, after), "header": refusalByHeader(t, before, after)} {
				if (got == "") != (c.refusal == "") || !strings.Contains(got, c.refusal) {
					t.Errorf("the %s gives %q, want %q", record, got, c.refusal)
				}
			}
		})
	}
}
