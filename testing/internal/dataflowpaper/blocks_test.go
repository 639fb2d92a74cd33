package dataflowpaper

import (
	"testing"

	"github.com/millrace/millrace/testing/blockengine"
	"github.com/millrace/millrace/testing/otherengine"
)

func init() {
	blockengine.Adopt()
	otherengine.Adopt()
}

func TestAllFiguresOnTheBlockEngine(t *testing.T) {
	blockengine.Again(t, "")
}
