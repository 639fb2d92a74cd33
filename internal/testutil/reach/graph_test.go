package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func exampleGraph(t *testing.T) *graph {
	files := fstest.MapFS{"docs/flink.md": {}, "go.mod": {}}
	for name, imported := range map[string]string{
		"main.go":               "fmt",
		"engine/a.go":           "fmt",
		"engine/a_test.go":      module + "/oracle",
		"oracle/a.go":           "fmt",
		"kafka/a.go":            module + "/engine",
		"kafka/client.go":       "example.com/client",
		"cluster/a_test.go":     module + "/kafka",
		"programs/a_test.go":    module,
		"engine/testdata/no.go": "invalid\n",
	} {
		files[name] = &fstest.MapFile{Data: fmt.Appendf(nil, "package a\nimport %q", imported)}
	}
	g, err := readGraph(files)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func TestAChangeReachesTheNearestStepsFirst(t *testing.T) {
	const steps = "members ./cluster\nsweeps ./cluster ./kafka ./engine\npages docs/flink.md ./programs\nmanual docs\n"
	g := exampleGraph(t)
	for changed, want := range map[string][]string{
		"engine/a.go":            {"sweeps engine ./engine ./kafka ./cluster", "members engine ./cluster"},
		"kafka/removed.go":       {"sweeps kafka ./kafka ./cluster", "members kafka ./cluster"},
		"kafka/assets/page.html": {"sweeps kafka ./kafka ./cluster", "members kafka ./cluster"},
		"go.mod":                 {"sweeps go.mod ./kafka ./cluster", "members go.mod ./cluster"},
		"engine/a_test.go":       {"sweeps engine ./engine"},
		"engine/testdata/golden": {"sweeps engine ./engine"},
		"oracle/a.go":            {"sweeps oracle ./engine"},
		"main.go":                {"pages . ./programs"},
		"docs/flink.md":          {"pages docs/flink.md ./docs/flink.md", "manual docs ./docs"},
		"docs/other.md":          {"manual docs ./docs"},
		"README.md":              nil,
	} {
		got, err := g.reachedSteps(steps, []string{changed})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s reaches %q, %v; want %q", changed, got, err, want)
		}
	}
}

func TestASubjectMustExist(t *testing.T) {
	_, err := exampleGraph(t).reachedSteps("members ./moved\n", nil)
	if err == nil || !strings.Contains(err.Error(), "step members") {
		t.Errorf("got %v", err)
	}
}
