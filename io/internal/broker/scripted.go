package broker

import (
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/io/internal/rejects"
	"github.com/millrace/millrace/model"
)

// ScriptedOutput implements [scripted.OutputSink].
func (s *Sink[T]) ScriptedOutput() (scripted.Output, error) {
	log := &scripted.Log{HasSeveralTopics: true, StampsAtCommit: true}
	return scripted.Output{Log: log, Encode: func(_ *model.Meta, element any) (*scripted.Record, error) {
		r, err := s.encode(*element.(*T), true)
		return &scripted.Record{Topic: r.Route, Value: r.Data}, rejects.WithRemedy(err)
	}}, nil
}
