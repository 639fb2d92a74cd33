package upgrade

import (
	"cmp"
	"reflect"
)

// A Note is a reason, an effect or a remedy, before it is worded. It is immutable, and nil stands for none.
type Note struct {
	Reason Reason
	// Args are the values that the text of the reason refers to.
	Args []Arg
	// IsAboutSQL selects the wording for SQL, if the reason has two.
	IsAboutSQL bool
}

// A Reason is the type of a [Note]. Rules compare reasons, and never their texts. The number is the same in all processes of
// one executable, and must not be stored.
type Reason uint16

// A wording has the format of a reason for each language. The operands are the worded arguments of a note.
type wording struct{ forGo, forSQL string }

// wordings is indexed by Reason, whose zero value stands for none. It changes only while the package is initialized.
var wordings = []wording{{}}

// newReason declares a reason together with its format, so that none can lack a text. Call it only in reasons.go.
func newReason(format string) Reason {
	wordings = append(wordings, wording{format, format})
	return Reason(len(wordings) - 1)
}

// inSQL declares the format for notes about SQL, if the usual one has terms of Go.
func (r Reason) inSQL(format string) Reason {
	wordings[r].forSQL = format
	return r
}

// Template returns the format that package explain fills with the note's arguments.
func (n *Note) Template() string {
	if n.IsAboutSQL {
		return wordings[n.Reason].forSQL
	}
	return wordings[n.Reason].forGo
}

// An Arg is a value in a note: another note, or one of the types in this file.
type Arg interface{ isArg() }

type (
	// A Text is shown as it is, such as a column's name or a coder's error.
	Text string
	// Names is a list of values for a flag.
	Names []string
	// A Count is a number.
	Count int
	// An Amount is a number with a unit in the singular.
	Amount struct {
		N    int64
		Unit string
	}
	// A Ref refers to a transform. Title is its name in an SQL script, or "".
	Ref struct{ Name, Title string }
	// A List is an enumeration.
	List []Arg
)

func (*Note) isArg()       {}
func (Text) isArg()        {}
func (Names) isArg()       {}
func (Count) isArg()       {}
func (Amount) isArg()      {}
func (Ref) isArg()         {}
func (List) isArg()        {}
func (Destination) isArg() {}

func note(r Reason, args ...Arg) *Note { return &Note{Reason: r, Args: args} }

// about returns the note in the language of a transform.
func (n *Note) about(subject *Node) *Note {
	return &Note{Reason: n.Reason, Args: n.Args, IsAboutSQL: isSQL(subject)}
}

func (n *Note) equal(other *Note) bool { return reflect.DeepEqual(n, other) }

// verbatim returns a note for a text from a record or from the evidence, or nil for "".
func verbatim(text string) *Note {
	if text == "" {
		return nil
	}
	return note(Verbatim, Text(text))
}

func verbatimAll(texts []string) (notes []*Note) {
	for _, text := range texts {
		notes = append(notes, note(Verbatim, Text(text)))
	}
	return notes
}

// allOf combines notes into one. It returns nil if there are none.
func allOf(notes []*Note) *Note {
	if len(notes) <= 1 {
		return cmp.Or(notes...)
	}
	return note(Both, notes[0], allOf(notes[1:]))
}

func (n *Node) ref() Ref {
	if isSQL(n) {
		return Ref{Name: n.Name, Title: n.Query.Title}
	}
	return Ref{Name: n.Name}
}
