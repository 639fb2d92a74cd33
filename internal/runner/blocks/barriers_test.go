package blocks_test

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

type uniqueKeySink struct {
	sink.Sink[order]
	isAssumed bool
}

func (s *uniqueKeySink) AssumeUniqueKeys()       { s.isAssumed = true }
func (s *uniqueKeySink) AssumesUniqueKeys() bool { return s.isAssumed }

func TestASinkThatNeedsBarriersIsRefused(t *testing.T) {
	var p model.Pipeline
	s := new(uniqueKeySink)
	transforms.Write(transforms.Create(&p, model.KVOf("ann", 1)), s)
	if _, err := blocks.NewJob(&p, 1); err != nil {
		t.Fatal(err)
	}

	s.AssumeUniqueKeys()
	if _, err := blocks.NewJob(&p, 1); err == nil || !strings.Contains(err.Error(), "planned for the direct runner") {
		t.Errorf("got %v", err)
	}
}
