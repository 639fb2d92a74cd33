package pipeline

import (
	"testing"

	"github.com/millrace/millrace/internal/nexmark/oracle"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/testing/nexmark"
)

func TestSQLEqualsTheOracle(t *testing.T) {
	c := nexmark.Config{Events: thorough.Size[int64](10_000, 30_000), Parallelism: 2, SQL: true}
	for _, q := range SQLQueries() {
		want, err := oracle.Compute(q, c.Events)
		if err != nil {
			t.Fatal(err)
		}
		for name, in := range map[string]Input{"bounded": Generated, "unbounded": Streamed} {
			if got, err := in.Run(t.Context(), q, c); err != nil || got != want {
				t.Errorf("%s, %s: got %v and error %v, want %v", q, name, got, err, want)
			}
		}
	}
}
