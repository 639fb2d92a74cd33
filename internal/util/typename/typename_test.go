package typename_test

import (
	"iter"
	"reflect"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine/aggregation"
	"github.com/millrace/millrace/internal/transforms/failure"
	"github.com/millrace/millrace/internal/util/typename"
	"github.com/millrace/millrace/model"
)

func TestNamesReadAsAUserWritesThem(t *testing.T) {
	type local struct{ N int }
	type pair[A, B any] struct {
		A A
		B B
	}
	for _, tt := range []struct {
		typ  reflect.Type
		want string
	}{
		{reflect.TypeFor[string](), "string"},
		{reflect.TypeFor[time.Time](), "time.Time"},
		{reflect.TypeFor[struct{}](), "struct{}"},
		{reflect.TypeFor[any](), "any"},
		{reflect.TypeFor[[]byte](), "[]byte"},
		{reflect.TypeFor[*[4]int](), "*[4]int"},
		{reflect.TypeFor[[]map[string][]any](), "[]map[string][]any"},
		{reflect.TypeFor[map[model.Timestamp]*model.Window](), "map[model.Timestamp]*model.Window"},
		{reflect.TypeFor[[]struct{ A, B int }](), "[]struct{…}"},
		{reflect.TypeFor[func(int, ...string) (bool, error)](), "func(int, ...string) (bool, error)"},
		{reflect.TypeFor[func(struct {
			A model.Pane
			B []string
		})](), "func(struct{ A model.Pane; B []string })"},
		{reflect.TypeFor[local](), "typename_test.local"},
		{reflect.TypeFor[[]local](), "[]typename_test.local"},
		{reflect.TypeFor[pair[local, *local]](), "typename_test.pair[typename_test.local, *typename_test.local]"},
		{reflect.TypeFor[model.KV[struct{}, model.KV[string, iter.Seq[time.Time]]]](), "model.KV[struct{}, model.KV[string, iter.Seq[time.Time]]]"},
		{reflect.TypeFor[pair[model.Pane, []model.Timestamp]](), "typename_test.pair[model.Pane, []model.Timestamp]"},
		{reflect.TypeFor[[]*failure.PermanentError](), "[]*transforms.PermanentError"},
		{reflect.TypeFor[model.KV[int, pair[failure.PermanentError, bool]]](), "model.KV[int, typename_test.pair[transforms.PermanentError, bool]]"},
		{reflect.TypeFor[[]aggregation.Both[int, bool]](), "[]engine.Both[int, bool]"},
		{reflect.TypeFor[pair[int, aggregation.Both[int, bool]]](), "typename_test.pair[int, engine.Both[int, bool]]"},
	} {
		if got := typename.Of(tt.typ); got != tt.want {
			t.Errorf("%v reads %s, want %s", tt.typ, got, tt.want)
		}
	}
}
