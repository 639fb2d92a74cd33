package versions_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
)

func TestEveryApplicationGetsTheLevelOfTheRelease(t *testing.T) {
	for record, isRaised := range map[string]bool{
		`{"format":1}`:                         true,
		`{"format":2,"program":"p"}`:           true,
		`{"format":3,"program":"p","level":1}`: true,
		`{"format":3,"program":"p","level":2}`: true,
		`{"format":3,"program":"p","level":3}`: false,
	} {
		last, err := versions.Decode([]byte(record))
		if err != nil {
			t.Fatal(err)
		}
		next, _ := successor(t, func(_, _, _ rows) {}, last, compat.Options{Program: "next"})
		all := []*versions.Version{last, next}
		key := versions.CompatibilityKey(all)
		if next.Format != 3 || !strings.HasSuffix(key, "-level3") || versions.RaisesLevel(all) != isRaised {
			t.Errorf("after %s: the format is %d, the key is %s, and raised is %v", record, next.Format, key, versions.RaisesLevel(all))
		}
	}
}

func TestAHigherLevelIsRejected(t *testing.T) {
	_, err := versions.Decode([]byte(`{"format":3,"level":4}`))
	if err == nil || !strings.Contains(err.Error(), "a newer version of Millrace") {
		t.Errorf("got %v", err)
	}
}
