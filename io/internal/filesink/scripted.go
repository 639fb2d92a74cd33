package filesink

import (
	"fmt"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/model"
)

// ScriptedOutput implements [scripted.OutputSink].
func (s *Sink[T]) ScriptedOutput() (scripted.Output, error) {
	encode := s.encoder()
	namers := newDirNamers(s.Files.levels, s.Files.windowZone)
	return s.Files.scriptedOutput(func(m *model.Meta, element any) error {
		_, err := appendDir(nil, namers, s.keys, element.(*T), m)
		if err == nil {
			_, err = encode(nil, element.(*T))
		}
		return err
	}), nil
}

// ScriptedOutput implements [scripted.OutputSink]. The lanes have already named the directory.
func (s *markedSink[T]) ScriptedOutput() (scripted.Output, error) {
	encode := s.encoder()
	return s.Files.scriptedOutput(func(_ *model.Meta, element any) (err error) {
		if e := element.(*laneElement[T]); e.Route.Dir != "" {
			_, err = encode(nil, &e.Row)
		}
		return err
	}), nil
}

//go:noinline
func (s *Files) scriptedOutput(check func(*model.Meta, any) error) scripted.Output {
	return scripted.Output{FieldTag: s.FieldTag, Encode: func(m *model.Meta, element any) (*scripted.Record, error) {
		if err := check(m, element); err != nil {
			return nil, fmt.Errorf("%s: %w", s.Name, err)
		}
		return nil, nil
	}}
}
