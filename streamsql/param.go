package streamsql

import (
	"reflect"
	"regexp"
	"strings"
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
)

var parameterName = regexp.MustCompile(`^[\pL\d_]+$`)

// Param gives the parameter $name a value. The name ignores case, and may be a number, as in $1.
//
//	streamsql.Query[Order](p, "large", `SELECT * FROM orders WHERE cents >= $least AND shop = ANY($shops)`,
//		streamsql.From("orders", orders), streamsql.Param("least", 1000), streamsql.Param("shops", shops))
//
// The parameter is a constant whose SQL type follows from T, and a nil pointer is NULL. The value never becomes part of
// the SQL text, so it needs no quoting.
//
// For stored state, a new value is like an edited literal; see docs/operations/editing-sql.md. All workers of a job must pass the
// same value.
func Param[T any](name string, v T) Option {
	return func(s *script.Session) { defineParameter(s, name, reflect.TypeFor[T](), unsafe.Pointer(&v)) }
}

func defineParameter(s *script.Session, name string, t reflect.Type, address unsafe.Pointer) {
	if !parameterName.MatchString(name) {
		fail("invalid parameter name %q; use letters, digits and underscores, without the $", name)
	}
	name = strings.ToLower(name)
	if s.Parameters[name] != nil {
		fail("parameter $%s is given twice; remove one", name)
	}

	c := codecOf(t, "parameter $"+name, nil)
	var v value.Value
	if err := value.Try(func() { v = c.read(address) }); err != nil {
		fail("parameter $%s: %v", name, err)
	}
	if s.Parameters == nil {
		s.Parameters = map[string]*expr.Expr{}
	}
	s.Parameters[name] = expr.Const(c.typ, v)
}

// Now sets the value of now(), current_timestamp and current_date, which are allowed in a query that ends. Without this
// option, they are a construction error, except in package sqlcommand.
//
// Pass [time.Now] only if the job runs in one process and has no stored state. Otherwise each restart and each worker
// would have another time; pass a fixed one, such as that of the scheduled run.
func Now(t time.Time) Option { return func(s *script.Session) { s.Now = t } }
