package httpio

import (
	"cmp"
	"context"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/io/internal/rejects"
	"github.com/millrace/millrace/model"
)

// ScriptedOutput implements [scripted.OutputSink].
func (s *validatingSink[T]) ScriptedOutput() (scripted.Output, error) {
	return scripted.Output{Encode: s.encodeScripted}, nil
}

func (s *validatingSink[T]) encodeScripted(_ *model.Meta, element any) (*scripted.Record, error) {
	v := *element.(*T)
	body, err := s.opts.Codec.Marshal(v)
	if err != nil && s.opts.OnReject != nil {
		return nil, cmp.Or(s.opts.reject(encodingError(err), v), scripted.ErrOmitted)
	}
	return &scripted.Record{Value: body}, rejects.WithRemedy(s.CheckElement(context.Background(), v))
}
