//go:build bench

package aggregation

import (
	"testing"

	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/model"
)

func BenchmarkLargeKey(b *testing.B) {
	kind := operatortest.Kind{Name: "session", Open: groupingOperatorFactory(model.Windowing{Strategy: model.WindowingStrategy{Windows: operatortest.ShortSessions}}, false), Window: operatortest.InSession}
	b.Run(kind.Name, func(b *testing.B) { kind.MeasureLargeKey(b, 1_000_000) })
}
