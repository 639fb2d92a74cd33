package scenarios

import (
	"testing"

	"github.com/millrace/millrace/internal/testutil/blockengine"
	"github.com/millrace/millrace/testing/streamtest"
)

// play runs a scenario with several runners and configurations, checks that the results are identical, and returns
// them.
func play(t *testing.T, story string) string {
	t.Helper()
	s, err := parse(story)
	if err != nil {
		t.Fatal(err)
	}
	told := s.run(t, withLateData, streamtest.Parallelism(1))
	if again := s.run(t, withLateData, streamtest.Parallelism(3)); again != told {
		t.Errorf("output with three tasks:\n%s\nand with one:\n%s", again, told)
	}
	if blocks := s.run(t, withLateData, streamtest.RunBy(blockengine.Engine{}.Run)); blocks != told {
		t.Errorf("output on the block runner:\n%s\nand on the direct runner:\n%s", blocks, told)
	}
	if folded := s.run(t, withoutLateData, streamtest.Parallelism(2)); folded != told {
		t.Errorf("output without LateData:\n%s\nand with LateData:\n%s", folded, told)
	}
	return told
}
