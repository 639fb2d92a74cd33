package transforms_test

import (
	"testing"

	_ "github.com/millrace/millrace/internal/testutil/ballast" // reduces garbage collection
	"github.com/millrace/millrace/internal/testutil/blockengine"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

func init() { blockengine.Adopt() }

// The skipped tests depend on tasks or compile programs.
func TestAllFiguresOnTheBlockEngine(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "runs all tests again")
	blockengine.Again(t, "TestInstancesOfAKeyedDoFn|TestAHotKeyIsSpreadOverTheTasks|TestFunctions")
}
