package jsonio

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/jsondecode"
)

// maxLayoutDetectionBytes is the maximum file prefix used to detect the layout.
const maxLayoutDetectionBytes = 1 << 20

// detectLayout returns the layout and encoding of a file. All readers of the file get the same result.
func (p *readPlan) detectLayout(ctx context.Context, f filesource.File) (Layout, charset.Encoding, error) {
	if p.layout == Lines {
		return Lines, charset.Auto, nil // filesource.Cursor detects the encoding and transcodes each line
	}
	in, err := filesource.OpenFirstLines(ctx, f, filesource.Text{Encoding: charset.Bytes}, maxLayoutDetectionBytes)
	if err != nil {
		return 0, 0, err
	}
	defer in.Close()
	for {
		// A read error need not be reported here: the row reader encounters it again after emitting the intact rows.
		head, last, readErr := in.ReadAhead()
		if last = last || readErr != nil || len(head) >= maxLayoutDetectionBytes; !last && len(head) < 4 {
			continue
		}
		encoding, bomLength := charset.OfHead(head)
		if bomLength == 0 && in.Offset() == 0 {
			encoding = p.encoding
		}
		if p.layout != Auto {
			return p.layout, encoding, nil
		}
		layout, conclusive := detectLayoutFromPrefix(p.shape, jsondecode.TrimLeft(encoding.AppendUTF8(nil, head[bomLength:])))
		switch {
		case !conclusive && !last:
		case layout != Auto:
			return layout, encoding, nil
		case readErr != nil:
			return 0, 0, readErr
		default:
			return 0, 0, fmt.Errorf("%s begins with an array, which could be one %v or a list of them; set %s", f.Path, p.shape.Type, p.language.Pick("Layout to jsonio.Lines or jsonio.Array", "layout to 'lines' or 'array'"))
		}
	}
}

// detectLayoutFromPrefix returns the layout of a file, given its first bytes, or Auto if the layout is ambiguous. The
// second result is false if more input may change the answer.
func detectLayoutFromPrefix(s *jsondecode.Shape, head []byte) (_ Layout, conclusive bool) {
	if len(head) == 0 || head[0] != '{' && head[0] != '[' {
		return Lines, len(head) > 0
	}
	scan := valueBoundaryScanner{codeUnitBytes: 1}
	end, _ := scan.findValueEnd(head)
	layout, followed := Lines, end > 0 && len(jsondecode.TrimLeft(head[end:])) > 0
	line, _, _ := bytes.Cut(head, []byte("\n"))
	if len(jsondecode.Trim(line)) == 1 || end > 0 && json.Valid(head[:end]) && (end > len(line) || bytes.HasPrefix(jsondecode.TrimLeft(line[end:]), head[:1])) {
		layout = Sequence
	}
	if head[0] == '{' {
		return layout, followed || scan.malformed
	}
	inner := jsondecode.TrimLeft(head[1:])
	switch {
	case s.IsObject() && len(inner) > 0 && inner[0] != '{' && inner[0] != ']' && inner[0] != 'n':
		return layout, true // not an array of rows, but a log line that starts with a bracket
	case s.IsObject(), s.Kind == jsondecode.Scalar:
		return Array, len(inner) > 0
	}
	// Rows may themselves be arrays. An array of rows has one more level of nesting.
	for ; s.Kind == jsondecode.List && len(head) > 0 && head[0] == '['; s = s.Elem {
		head = jsondecode.TrimLeft(head[1:])
	}
	switch {
	case len(head) == 0:
		return Auto, false
	case s.Kind != jsondecode.Opaque && head[0] == '[':
		return Array, true
	case followed:
		return layout, true
	case s.Kind != jsondecode.Opaque && head[0] != ']' && head[0] != 'n':
		return layout, false
	}
	return Auto, false
}

// rejectNonJSON rejects files that are clearly not JSON.
func (p *readPlan) rejectNonJSON(head []byte) (cr bool, err error) {
	first, _, _ := bytes.Cut(jsondecode.TrimLeft(head), []byte("\n"))
	switch {
	case bytes.HasPrefix(head, []byte("PAR1")):
		return false, errors.New("is a Parquet file, not JSON; read it with " + p.language.Pick("parquetio", "read_parquet"))
	case p.layout != Auto, !bytes.ContainsAny(first, ",;\t"), first[0] == '{', first[0] == '[', bytes.Contains(head, []byte("\n{")), json.Valid(first), isCRI(first):
		return false, nil
	case first[0] == '"' && !p.shape.IsObject(): // a string longer than head
		return false, nil
	}
	return false, fmt.Errorf("looks like CSV, not JSON: it begins with %.60q; read it with %s if it is JSON", jsondecode.Trim(first), p.language.Pick("csvio, or set Layout", "read_csv, or set layout"))
}
