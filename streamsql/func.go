package streamsql

import (
	"reflect"
	"slices"
	"strings"
	"unsafe"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/model"
)

// Func makes a Go function callable from SQL. It hides a built-in function with the same name. If an argument is NULL and
// its parameter cannot be, the result is NULL without a call.
//
// The function must be deterministic and safe for concurrent use. It may be called several times for a row, and for
// constant arguments at construction.
func Func[A, R any](name string, fn func(A) R) Option {
	return func(s *script.Session) {
		a, r := parameterOf[A](name), parameterOf[R](name)
		define(s, name, fn == nil, r.typ, []value.Type{a.typ}, func(args []expr.Eval) expr.Eval {
			if arePlain(a.codec, r.codec) {
				first := args[0]
				return func(p unsafe.Pointer) value.Value {
					if x := first(p); !x.Null {
						return plainToSQL(fn(plainFromSQL[A](x)))
					}
					return value.Null
				}
			}
			return func(p unsafe.Pointer) value.Value {
				if x := args[0](p); a.accepts(x) {
					return r.toSQL(fn(a.fromSQL(x)))
				}
				return value.Null
			}
		})
	}
}

// Func2 is [Func] for two arguments.
func Func2[A, B, R any](name string, fn func(A, B) R) Option {
	return func(s *script.Session) {
		a, b, r := parameterOf[A](name), parameterOf[B](name), parameterOf[R](name)
		define(s, name, fn == nil, r.typ, []value.Type{a.typ, b.typ}, func(args []expr.Eval) expr.Eval {
			if arePlain(a.codec, b.codec, r.codec) {
				first, second := args[0], args[1]
				return func(p unsafe.Pointer) value.Value {
					if x, y := first(p), second(p); !x.Null && !y.Null {
						return plainToSQL(fn(plainFromSQL[A](x), plainFromSQL[B](y)))
					}
					return value.Null
				}
			}
			return func(p unsafe.Pointer) value.Value {
				if x, y := args[0](p), args[1](p); a.accepts(x) && b.accepts(y) {
					return r.toSQL(fn(a.fromSQL(x), b.fromSQL(y)))
				}
				return value.Null
			}
		})
	}
}

// Func3 is [Func] for three arguments.
func Func3[A, B, C, R any](name string, fn func(A, B, C) R) Option {
	return func(s *script.Session) {
		a, b, c, r := parameterOf[A](name), parameterOf[B](name), parameterOf[C](name), parameterOf[R](name)
		define(s, name, fn == nil, r.typ, []value.Type{a.typ, b.typ, c.typ}, func(args []expr.Eval) expr.Eval {
			if arePlain(a.codec, b.codec, c.codec, r.codec) {
				first, second, third := args[0], args[1], args[2]
				return func(p unsafe.Pointer) value.Value {
					if x, y, z := first(p), second(p), third(p); !x.Null && !y.Null && !z.Null {
						return plainToSQL(fn(plainFromSQL[A](x), plainFromSQL[B](y), plainFromSQL[C](z)))
					}
					return value.Null
				}
			}
			return func(p unsafe.Pointer) value.Value {
				if x, y, z := args[0](p), args[1](p), args[2](p); a.accepts(x) && b.accepts(y) && c.accepts(z) {
					return r.toSQL(fn(a.fromSQL(x), b.fromSQL(y), c.fromSQL(z)))
				}
				return value.Null
			}
		})
	}
}

func define(s *script.Session, name string, isNil bool, result value.Type, params []value.Type, compile func([]expr.Eval) expr.Eval) {
	s.Functions[functionName(s, name, isNil)] = expr.Function{Params: params, Result: result, Compile: compile}
}

func functionName(s *script.Session, name string, isNil bool) string {
	name = strings.ToLower(name)
	if _, exists := s.Functions[name]; exists || s.Aggregates[name] != nil {
		fail("function %s is defined twice; choose another name", name)
	} else if isNil {
		fail("function %s is nil", name)
	}
	return name
}

// Aggregate makes a combiner callable from SQL, as an aggregate function with one argument. Like the built-in
// aggregates, it skips NULL, and its result for no values is NULL.
//
//	streamsql.Aggregate("top3", transforms.Top(3, cmp.Compare[int]))
func Aggregate[V, A, O any](name string, newCombiner func() model.Combiner[V, A, O]) Option {
	return func(s *script.Session) {
		name, in, out := functionName(s, name, newCombiner == nil), parameterOf[V](name), parameterOf[O](name)
		combiner := newCombiner()
		f, err := aggregate.Custom(combiner, in.typ, out.typ, in.fromSQL, out.toSQL)
		if v, ok := combiner.(interface{ Validate() error }); ok && err == nil {
			err = v.Validate()
		}
		if s.Aggregates[name] = f; err != nil {
			fail("aggregate %s: %v", name, err)
		}
	}
}

// A parameter converts the arguments or results of a function.
type parameter[T any] struct {
	*codec
	fromSQL func(value.Value) T
	toSQL   func(T) value.Value
}

func (c *codec) accepts(v value.Value) bool { return !v.Null || c.nullable }

// arePlain reports whether plainFromSQL and plainToSQL can convert all the types. Unlike the functions of a parameter,
// they are inlined.
func arePlain(codecs ...*codec) bool {
	const sizesDiffer = unsafe.Sizeof("") != unsafe.Sizeof(int64(0))
	return sizesDiffer && !slices.ContainsFunc(codecs, func(c *codec) bool { return c.form == converted })
}

// plainFromSQL converts to a type with the form asWord or asText. The size of T tells them apart at compile time.
func plainFromSQL[T any](v value.Value) T {
	var t T
	if unsafe.Sizeof(t) == unsafe.Sizeof(v.N) {
		*(*int64)(unsafe.Pointer(&t)) = v.N
	} else if unsafe.Sizeof(t) == unsafe.Sizeof(v.S) {
		*(*string)(unsafe.Pointer(&t)) = v.S
	}
	return t
}

// plainToSQL is the inverse of plainFromSQL.
func plainToSQL[T any](t T) value.Value {
	if unsafe.Sizeof(t) == unsafe.Sizeof(int64(0)) {
		return value.Value{N: *(*int64)(unsafe.Pointer(&t))}
	}
	return value.Value{S: *(*string)(unsafe.Pointer(&t))}
}

func parameterOf[T any](function string) parameter[T] {
	c := codecOf(reflect.TypeFor[T](), "a parameter of "+function, nil)
	p := parameter[T]{c, func(v value.Value) (t T) { c.write(unsafe.Pointer(&t), v); return t }, func(t T) value.Value { return c.read(unsafe.Pointer(&t)) }}
	switch p := any(&p).(type) { // the general conversions allocate, so the most common types have their own
	case *parameter[int]:
		p.fromSQL, p.toSQL = func(v value.Value) int { return int(v.N) }, func(n int) value.Value { return value.Value{N: int64(n)} }
	case *parameter[int64]:
		p.fromSQL, p.toSQL = func(v value.Value) int64 { return v.N }, func(n int64) value.Value { return value.Value{N: n} }
	case *parameter[float64]:
		p.fromSQL, p.toSQL = value.Value.Float, value.OfFloat
	case *parameter[bool]:
		p.fromSQL, p.toSQL = value.Value.IsTrue, value.OfBool
	case *parameter[string]:
		p.fromSQL, p.toSQL = func(v value.Value) string { return v.S }, func(s string) value.Value { return value.Value{S: s} }
	}
	return p
}
