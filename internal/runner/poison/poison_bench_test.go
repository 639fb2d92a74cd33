//go:build bench

package poison

import (
	"testing"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

func BenchmarkDisarmedFilter(b *testing.B) {
	sum, m, v := 0, &model.Meta{}, 2
	plain := engine.Emit[int](func(_ *model.Meta, v *int) { sum += *v })
	for name, emit := range map[string]engine.Emit[int]{"without": plain, "with": emitWithExpiredRule(b, plain)} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				emit(m, &v)
			}
		})
	}
}
