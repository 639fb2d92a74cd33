package expr

import "github.com/millrace/millrace/internal/sql/value"

// TruncationUnit returns the microseconds to whose multiple e rounds its second argument down, if e is such a call of
// date_trunc. Otherwise it returns 0.
func (e *Expr) TruncationUnit() int64 {
	if e.Op != "date_trunc" || len(e.Args) != 2 || !e.Type.Kind.IsTime() || !e.Args[0].IsConst() {
		return 0
	}
	var unit timeUnit
	err := value.Try(func() { unit = lookUp("unit", timeUnits, e.Args[0].Value.S) })
	if err != nil || unit.micros > value.Day { // weeks do not start at a multiple of their length
		return 0
	}
	return unit.micros
}
