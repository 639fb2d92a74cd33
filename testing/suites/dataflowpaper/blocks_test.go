package dataflowpaper

import (
	"testing"

	"github.com/millrace/millrace/internal/testutil/blockengine"
	"github.com/millrace/millrace/internal/testutil/otherengine"
)

func init() {
	blockengine.Adopt()
	otherengine.Adopt()
}

func TestAllFiguresOnTheBlockEngine(t *testing.T) {
	blockengine.Again(t, "")
}
