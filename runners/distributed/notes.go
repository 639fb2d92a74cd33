package distributed

import "github.com/millrace/millrace/internal/runner/fnapi"

// Notes are short strings that a step saves for a key group, in a bag beside its main state. The savepoints of earlier
// releases lack that bag, so a step must accept state without notes.

const notesStateID = "notes"

func (r *bundleContext) notesBag(transform string, g int) fnapi.Bag {
	return fnapi.Bag{Transform: transform, Cell: notesStateID, Key: r.encodedKey(g)}
}

func (r *bundleContext) readNotes(transform string, g int) (notes []string, err error) {
	data, err := r.Get(r.notesBag(transform, g)).Bytes()
	for err == nil && len(data) > 0 {
		var note []byte
		note, data, err = fnapi.CutBytes(data)
		notes = append(notes, string(note))
	}
	return notes, err
}

func (r *bundleContext) addNote(transform string, g int, note string) {
	r.AppendToBag(r.notesBag(transform, g), fnapi.AppendBytes(nil, []byte(note)))
}

func (r *bundleContext) replaceNotes(transform string, g int, notes ...string) {
	r.Clear(r.notesBag(transform, g))
	for _, note := range notes {
		r.addNote(transform, g, note)
	}
}
