package tablerows

import "fmt"

// A Change is a transforms.Change inside a stored type. Both have the same stored name and form.
type Change[T any] struct {
	Kind     ChangeKind
	Old, New T
}

// A ChangeKind is a transforms.ChangeKind.
type ChangeKind uint8

// The kinds of changes. The zero value means that there is no change.
const (
	Insert ChangeKind = iota + 1
	Update
	Delete
)

func (k ChangeKind) String() string {
	switch k {
	case Insert:
		return "insert"
	case Update:
		return "update"
	case Delete:
		return "delete"
	}
	return fmt.Sprintf("ChangeKind(%d)", uint8(k))
}

// MarshalText shows the kind by its name in traces and in inspected state.
func (k ChangeKind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }
