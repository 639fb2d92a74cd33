package coder

import (
	"fmt"
	"hash/maphash"
	"math"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/util/typename"
)

// A RefusedError lists all parts of a type that cannot be encoded.
type RefusedError struct {
	Type    reflect.Type
	Key     bool // the type was requested as a key
	Refused []Refusal
}

// A Refusal is one field, or the type itself, that cannot be encoded.
type Refusal struct {
	Path string // as in Items[].Meta; empty for the type itself
	What string // the offending type and the reason
	Fix  string // the remedy
}

// Error returns one self-contained line per unsupported part.
func (e *RefusedError) Error() string {
	subject, root := "the type", typename.Of(e.Type)
	if e.Key {
		subject, root = "the key", "the key "+root
	}
	lines := make([]string, len(e.Refused))
	for i, r := range e.Refused {
		location := subject
		if r.Path != "" {
			location = "the field " + r.Path + " of " + root
		}
		lines[i] = fmt.Sprintf("%s %s; %s", location, r.What, r.Fix)
	}
	return strings.Join(lines, "\n")
}

// An unsupportedReason describes why a type is unsupported, and the remedy.
type unsupportedReason struct{ problem, remedy string }

// maxArrayBytes limits the minimum encoded size of an array.
const maxArrayBytes = math.MaxInt32

var (
	timeType           = reflect.TypeFor[time.Time]()
	locationType       = reflect.TypeFor[time.Location]()
	seedType           = reflect.TypeFor[maphash.Seed]()
	stringsBuilderType = reflect.TypeFor[strings.Builder]()
	lockerType         = reflect.TypeFor[sync.Locker]()
)

// checkSupported reports whether t itself is unsupported in mode m, and why. It does not check t's components.
func checkSupported(t reflect.Type, m codecMode) (r unsupportedReason, bad bool) {
	if t == timeType || !marshalsItself(t) {
		return checkStructurallyEncodable(t, m)
	}
	switch {
	case m == asValue:
		return unsupportedReason{}, false
	case !t.Comparable():
		return checkStructurallyEncodable(t, m)
	case comparesByAddress(t):
		return unsupportedReason{
			fmt.Sprintf("marshals the value it points to (%s), while == compares the address", typename.Of(t)),
			"use its string or numeric form",
		}, true
	}
	return unsupportedReason{}, false
}

// checkStructurallyEncodable is like checkSupported for a type that is encoded structurally.
func checkStructurallyEncodable(t reflect.Type, m codecMode) (unsupportedReason, bool) {
	if r, bad := checkValueType(t); bad || m == asValue {
		return r, bad
	}
	return checkKeyType(t, m)
}

func checkValueType(t reflect.Type) (unsupportedReason, bool) {
	name := typename.Of(t)
	switch {
	case isLock(t):
		return unsupportedLockReason(t), true
	case t == stringsBuilderType:
		return unsupportedReason{"must not be copied (strings.Builder)", "store its String()"}, true
	case t == locationType:
		return unsupportedReason{"is a location (time.Location)", "store its name, or a time.Time, which keeps the offset"}, true
	case t == seedType:
		return unsupportedReason{"is a process-specific seed (maphash.Seed)", "use a hash that is stable across processes, such as that of package hash/fnv"}, true
	case isUniqueHandle(t):
		return unsupportedReason{fmt.Sprintf("is an address in this process (%s)", name), "store its Value()"}, true
	case t.Kind() == reflect.Struct && isProtoMessage(t):
		return unsupportedReason{fmt.Sprintf("is a protobuf message (%s) by value", name), "use *" + name}, true
	}
	switch t.Kind() {
	case reflect.Interface:
		return unsupportedReason{fmt.Sprintf("is an interface (%s)", name), "give it a concrete type"}, true
	case reflect.Func:
		return unsupportedReason{fmt.Sprintf("is a function (%s)", name), "store its arguments instead, and select the function at call time"}, true
	case reflect.Chan:
		return unsupportedReason{fmt.Sprintf("is a channel (%s)", name), "remove channels from stored types"}, true
	case reflect.UnsafePointer:
		return unsupportedReason{fmt.Sprintf("is an unsafe pointer (%s)", name), "store the value it points to"}, true
	case reflect.Uintptr:
		return unsupportedReason{fmt.Sprintf("is an address in this process (%s)", name), "use uint64 for a number"}, true
	}
	return unsupportedReason{}, false
}

func checkKeyType(t reflect.Type, m codecMode) (unsupportedReason, bool) {
	name := typename.Of(t)
	switch t.Kind() {
	case reflect.Float32, reflect.Float64, reflect.Complex64, reflect.Complex128:
		if m == asMapKey {
			return unsupportedReason{}, false
		}
		return unsupportedReason{
			fmt.Sprintf("is a floating-point number (%s): NaN does not equal itself, and 0 and -0 are equal though their encodings differ", name),
			"use an integer in a fixed unit, or a string",
		}, true
	case reflect.Pointer:
		if isProtoMessage(t.Elem()) {
			return unsupportedReason{
				fmt.Sprintf("is a protobuf message (%s), which == compares by address", name),
				"use the fields that identify it",
			}, true
		}
		return unsupportedReason{fmt.Sprintf("is a pointer (%s), which == compares by address", name), "use the value itself"}, true
	case reflect.Slice:
		return unsupportedReason{fmt.Sprintf("is a slice (%s), which == cannot compare", name), "use a string or an array"}, true
	case reflect.Map:
		return unsupportedReason{fmt.Sprintf("is a map (%s), which == cannot compare", name), "use a struct or a string"}, true
	case reflect.Struct:
		if isTime(t) {
			return unsupportedReason{
				fmt.Sprintf("is a time (%s), for which == also compares the location and the monotonic clock", name),
				"use a model.Timestamp, which model.TimestampOf(t) returns and its Time method converts back",
			}, true
		}
	}
	return unsupportedReason{}, false
}

func unsupportedLockReason(t reflect.Type) unsupportedReason {
	return unsupportedReason{fmt.Sprintf("must not be copied (%s)", typename.Of(t)), "remove locks and atomics from stored types"}
}

func oversizedArrayReason(t reflect.Type) unsupportedReason {
	return unsupportedReason{fmt.Sprintf("is an array (%s) that encodes to more than 2 GiB", typename.Of(t)), "use a slice"}
}

func emptyEncodingReason(t reflect.Type) unsupportedReason {
	return unsupportedReason{fmt.Sprintf("takes memory but encodes to nothing (%s)", typename.Of(t)), "store only the length of the slice"}
}

func dynamicProtoReason(t reflect.Type) unsupportedReason {
	return unsupportedReason{
		fmt.Sprintf("is a protobuf message (%s) whose fields are known only at run time", typename.Of(t)),
		"use a generated message, or its bytes with a description",
	}
}

// isTime reports whether t is time.Time or a type defined from it. No other struct types are convertible to time.Time.
func isTime(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.ConvertibleTo(timeType)
}

// isLock reports whether t must not be copied: it is from package sync or sync/atomic, or declares Lock and Unlock,
// as go vet's copylocks check expects.
func isLock(t reflect.Type) bool {
	switch t.PkgPath() {
	case "sync", "sync/atomic":
		return t.Kind() != reflect.Interface
	}
	return t.Kind() != reflect.Interface && t.Kind() != reflect.Pointer &&
		reflect.PointerTo(t).Implements(lockerType) && !mayInheritMethods(t, lockerType)
}

// isUniqueHandle reports whether t is a unique.Handle. A handle contains a pointer, but two handles are equal exactly
// if their values are.
func isUniqueHandle(t reflect.Type) bool {
	return t.PkgPath() == "unique" && strings.HasPrefix(t.Name(), "Handle[")
}

// comparesByAddress reports whether == on t compares an address. Like ==, it ignores fields named _. It does not inspect
// interface values.
func comparesByAddress(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Chan, reflect.Func, reflect.UnsafePointer:
		return true
	case reflect.Array:
		return comparesByAddress(t.Elem())
	case reflect.Struct:
		for i := range t.NumField() {
			if f := t.Field(i); f.Name != "_" && !isUniqueHandle(f.Type) && comparesByAddress(f.Type) {
				return true
			}
		}
	}
	return false
}
