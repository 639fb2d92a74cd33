package filesource

import (
	"context"
	"reflect"
	"testing"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/util/timestats"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// Runners detect capabilities by their methods, so a method with another name or signature would silently be unused.
var (
	_ interface {
		source.Validator
		source.Described
		source.Movable
		source.Folding
		source.Forgetful
		source.External
		timestats.OutOfOrdernessReporter
		DeclareMetrics(*model.Pipeline)
	} = (*Files)(nil)

	_ interface {
		source.Clocked
		source.Corrected
		source.CaughtUp
		source.Backlogged
		MayLackRows() bool
	} = (*fileFollower)(nil)

	_ scripted.FileSource = (*Source[int])(nil)
)

func TestASourceUnwrapsToItsFiles(t *testing.T) {
	files := new(Files)
	src := New(files, func(context.Context, *Input) (Decoder[int], error) { return nil, nil })
	if got, _ := source.As[source.Folding](src); got != files {
		t.Errorf("source.As returns %T, want the Files", got)
	}
}

// Each method of a generic type is compiled twice for each element type, in each package that uses that type.
func TestGenericTypesHaveFewMethods(t *testing.T) {
	const limit = 11
	for _, v := range []any{&Source[int]{}, &reader[int]{}, &liveReader[int]{}} {
		if n := reflect.TypeOf(v).NumMethod(); n > limit {
			t.Errorf("%T has %d methods, want at most %d; put optional methods behind Unwrap", v, n, limit)
		}
	}
}
