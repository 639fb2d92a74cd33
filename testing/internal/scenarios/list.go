package scenarios

import (
	"embed"
	"regexp"
	"testing"

	"github.com/millrace/millrace/testing/streamtest"
)

//go:embed testdata/scenarios
var files embed.FS

// A Case is a scenario with its expected output.
type Case struct {
	Topic, Title string
	input, want  string
}

// casePattern matches a scenario's title, input and output.
var casePattern = regexp.MustCompile(`(?m)^# (.*)\nscenario\n((?s:.*?))^----\n((?:.+\n)*)`)

// All returns the scenarios of testdata/scenarios. They are embedded, so that other modules can run them.
func All(t *testing.T) (all []Case) {
	const dir = "testdata/scenarios"
	topics, err := files.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, topic := range topics {
		data, err := files.ReadFile(dir + "/" + topic.Name())
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range casePattern.FindAllStringSubmatch(string(data), -1) {
			all = append(all, Case{Topic: topic.Name(), Title: m[1], input: m[2], want: m[3]})
		}
	}
	return all
}

// Check runs the scenario with the given option, and compares its output.
func (c Case) Check(t *testing.T, how streamtest.Option) {
	s, err := parse(c.input)
	if err != nil {
		t.Fatal(err)
	}
	if got := s.run(t, withLateData, how); got != c.want {
		t.Errorf("scenario:\n%s\ngot:\n%s\nwant:\n%s", c.input, got, c.want)
	}
}
