package httpio

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/io/internal/rejects"
	"github.com/millrace/millrace/model"
)

// ScriptedOutput implements [scripted.OutputSink].
func (s *validatingSink[T]) ScriptedOutput() (scripted.Output, error) {
	return scripted.Output{Encode: s.encodeScripted, Log: &scripted.Log{StampsAtCommit: true}}, nil
}

func (s *validatingSink[T]) encodeScripted(_ *model.Meta, element any) (*scripted.Record, error) {
	v := *element.(*T)
	body, err := s.opts.Codec.Marshal(v)
	if err != nil && s.opts.OnReject != nil {
		return nil, cmp.Or(s.opts.reject(encodingError(err), v), scripted.ErrOmitted)
	}
	return scriptedRequest(s.opts.URL, s.opts.Header, body), rejects.WithRemedy(s.CheckElement(context.Background(), v))
}

// scriptedRequest returns the request for one element. A batch has the same effect as a request for each of its elements.
func scriptedRequest(address string, header http.Header, body []byte) *scripted.Record {
	r := &scripted.Record{Value: body, Headers: map[string]string{}}
	if u, err := url.Parse(address); err == nil {
		r.Topic = u.Path
	}
	for name, values := range header {
		r.Headers[name] = strings.Join(values, ", ")
	}
	return r
}
