package plan

import (
	"reflect"
	"strings"

	"github.com/millrace/millrace/internal/util/typename"
)

// TypeName returns the name of t for plans and construction errors. KV is common enough there to be printed without
// its package.
func TypeName(t reflect.Type) string { return typeNameShortener.Replace(typename.Of(t)) }

var typeNameShortener = strings.NewReplacer("model.KV[", "KV[", "[]uint8", "[]byte")
