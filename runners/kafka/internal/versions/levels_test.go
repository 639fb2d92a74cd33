package versions_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
	"github.com/millrace/millrace/transforms"
)

func TestAnApplicationKeepsItsHighestLevel(t *testing.T) {
	withoutSQL := func(_, _, _ rows) {}
	withSQL := func(_, a, _ rows) { plan.Annotate(a.Collection().Producer, &plan.Operator{Title: "a"}) }
	const (
		eaefd6e8   = `{"format":1}`
		unrecorded = `{"format":1,"program":"7ced5bcc"}`
		level1     = `{"format":3,"program":"p","level":1}`
	)
	for name, c := range map[string]struct {
		history []string
		build   program
		format  int
	}{
		"new, without SQL":         {nil, withoutSQL, 1},
		"new":                      {nil, withSQL, 3},
		"lower level, without SQL": {[]string{eaefd6e8}, withoutSQL, 1},
		"lower level":              {[]string{eaefd6e8}, withSQL, 3},
		"unrecorded level":         {[]string{unrecorded}, withSQL, 1},
		"rolled back":              {[]string{unrecorded, eaefd6e8}, withSQL, 3},
		"the SQL has been removed": {[]string{level1}, withoutSQL, 3},
	} {
		var last *versions.Version
		for _, record := range c.history {
			last, _ = versions.Decode([]byte(record))
		}

		// Each further worker must come to the same result.
		for range 2 {
			last, _ = successor(t, c.build, last, compat.Options{Program: "next"})
			key := versions.CompatibilityKey([]*versions.Version{last})
			if last.Format != c.format || strings.HasSuffix(key, "-level1") != (c.format == 3) {
				t.Errorf("%s: the format is %d and the key is %s, want format %d", name, last.Format, key, c.format)
			}
		}
	}
}

func TestAnUnknownLevelIsRejected(t *testing.T) {
	_, err := versions.Decode([]byte(`{"format":3,"level":1000}`))
	if err == nil || !strings.Contains(err.Error(), "a newer version of Millrace") {
		t.Errorf("got %v", err)
	}
}

func TestSpreadingSourcesNeverRaisesTheLevel(t *testing.T) {
	one := func(_, _, _ rows) {}
	two := func(stream, _, _ rows) { transforms.Create(stream.Pipeline(), row{}) }
	existing, _ := successor(t, one, nil, compat.Options{})
	for wantLevel, last := range map[int]*versions.Version{2: nil, 0: existing} {
		for range 2 {
			last, _ = successor(t, two, last, compat.Options{})
			if last.Level != wantLevel || last.SpreadsSources() != (wantLevel == 2) {
				t.Errorf("the level is %d with spreading %v, want %d", last.Level, last.SpreadsSources(), wantLevel)
			}
		}
	}
}
