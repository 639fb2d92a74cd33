package message_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

func TestSourcesShareDeadLetters(t *testing.T) {
	var p model.Pipeline
	var bad transforms.DeadLetters[message.Message]
	orders := streamtest.Capture(message.Read(&p, topic{`{"At":1}`, "x"}, message.Options[order]{}, bad.To()))
	numbers := streamtest.Capture(message.Read(&p, topic{"y", "2"}, message.Options[int]{}, bad.To()))
	if first := bad.Collection(); bad.Collection() != first {
		t.Error("each call of Collection adds a transform")
	}
	streamtest.Collect(t, transforms.Map(bad.Collection(), func(l transforms.DeadLetter[message.Message]) string {
		return string(l.Element.Data)
	})).Want(t, "x", "y")
	orders.Want(t, order{At: 1})
	numbers.Want(t, 2)
	if !slices.ContainsFunc(p.Nodes(), func(n *model.Node) bool { return n.Name == "TryMapWithDeadLetters#2" }) {
		t.Error("the name that checkpoints store has changed")
	}
}

func TestErrorsNameTheTransformThatTheProgramCalled(t *testing.T) {
	var invalid model.Pipeline
	invalid.InScope("shop", func() {
		message.Read(&invalid, topic{}, message.Options[int]{}, new(transforms.DeadLetters[int]).To(), model.Name("clicks"))
	})
	if err := invalid.Err(); err == nil || !strings.Contains(err.Error(), ": shop/clicks: the DeadLetters has element type int") {
		t.Errorf("the construction error is %v", err)
	}

	for want, opts := range map[string][]model.Option{": TryMap: down": nil, ": parse: down": {model.Name("parse")}} {
		var p model.Pipeline
		transforms.TryMap(transforms.Create(&p, 1), func(context.Context, int) (int, error) {
			return 0, transforms.NoDeadLetter(errors.New("down"))
		}, append(opts, new(transforms.DeadLetters[int]).To())...)
		if _, err := (direct.Runner{}).Run(t.Context(), &p); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the job returned %v, want %q", err, want)
		}
	}
}
