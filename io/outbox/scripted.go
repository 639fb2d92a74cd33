package outbox

import (
	"context"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/io/internal/rejects"
	"github.com/millrace/millrace/model"
)

// ScriptedOutput implements [scripted.OutputSink]. Only the user's function knows what becomes of an element.
func (o *outbox[T]) ScriptedOutput() (scripted.Output, error) {
	return scripted.Output{Encode: func(_ *model.Meta, element any) (*scripted.Record, error) {
		return nil, rejects.WithRemedy(o.CheckElement(context.Background(), *element.(*T)))
	}}, nil
}
