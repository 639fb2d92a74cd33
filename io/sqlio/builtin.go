package sqlio

import (
	"runtime"
	"sync"
	"unsafe"
	"weak"
)

// A builtin describes an [Apply] of this package. A sink does not call such a function: it writes the rows itself, so that it
// can net and reorder them.
type builtin struct {
	upserter *upserter
	// isChangelog is set if the elements are changes. Other elements have only a new row.
	isChangelog bool
	// rowOf converts one side of *element. It returns the zero value if the element lacks that side.
	rowOf func(element any, s side) tableRow
}

// A side selects one of the two rows of a change.
type side int

const (
	oldSide side = iota
	newSide
	sides
)

// A tableRow has pointers to a row of the table, and to the value of the pipeline that it was converted from.
type tableRow struct{ row, value any }

// builtins has the description of each live Apply that this package has built. Apply is a public function type, so its values
// cannot have fields. It cannot become an interface, because programs pass function literals to Write and call the result
// of Upsert. Nor can a sink ask an Apply with a special call, which would also reach the functions of users.
var builtins sync.Map // address of the closure -> *registeredBuiltin

type registeredBuiltin struct {
	builtin builtin
	// closure becomes nil before another function can reuse its address.
	closure weak.Pointer[byte]
}

// closureOf returns the closure to which a function value points.
func closureOf[T any](apply Apply[T]) *byte { return *(**byte)(unsafe.Pointer(&apply)) }

// register makes b the description of apply, which must be a new closure, and returns apply.
func register[T any](b builtin, apply Apply[T]) Apply[T] {
	registerClosure(b, closureOf(apply))
	return apply
}

//go:noinline
func registerClosure(b builtin, closure *byte) {
	address := uintptr(unsafe.Pointer(closure))
	entry := &registeredBuiltin{b, weak.Make(closure)}
	builtins.Store(address, entry)
	runtime.AddCleanup(closure, func(address uintptr) { builtins.CompareAndDelete(address, entry) }, address)
}

// builtinOf returns the zero value for a user's function. That function must receive every change, even if it only calls
// the result of UpsertChanges.
func builtinOf[T any](apply Apply[T]) builtin { return builtinOfClosure(closureOf(apply)) }

//go:noinline
func builtinOfClosure(closure *byte) builtin {
	found, _ := builtins.Load(uintptr(unsafe.Pointer(closure)))
	if entry, ok := found.(*registeredBuiltin); ok && entry.closure.Value() == closure {
		return entry.builtin
	}
	return builtin{}
}
