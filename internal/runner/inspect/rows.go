package inspect

import (
	"reflect"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/util/valuetext"
)

// An sqlRow is a row of package streamsql. Its column names are on the transform that emits it.
type sqlRow interface {
	Labelled(columns []string) string
	KeyText() string
}

// labelledText is displayText with the given column names, if v is an SQL row or a pair of them.
func labelledText(v reflect.Value, key, value []string) string {
	if value == nil {
		return displayText(v)
	}
	if row, ok := reflect.TypeAssert[sqlRow](v); ok {
		return valuetext.Format(row.Labelled(value), maxDisplayTextBytes)
	} else if engine.KeyTypeOf(v.Type()) != nil {
		return strings.Trim(labelledText(v.Field(0), nil, key)+", "+labelledText(v.Field(1), nil, value), ", ")
	}
	return displayText(v)
}
