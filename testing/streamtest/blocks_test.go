package streamtest_test

import (
	"testing"

	_ "github.com/millrace/millrace/internal/testutil/ballast" // reduces garbage collection
	"github.com/millrace/millrace/internal/testutil/blockengine"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

func init() { blockengine.Adopt() }

func TestAllFiguresOnTheBlockEngine(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "runs all tests again")
	blockengine.Again(t, "TestCheckContracts") // the checks need the direct runner
}
