package schema

import (
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model/coder"
)

// The text of a Schema has a line for each of its components. If the component has a type, the
// type's schema follows, indented by a tab:
//
//	key
//		millrace schema 1
//		root string
//	value
//		millrace schema 1
//		root int64
//	cell "seen" "value" expires=true clock="event time"
//	type "value"
//		millrace schema 1
//		root bool
//	timer "forget" "event time" family=false
const (
	keyLine          = "key"
	valueLine        = "value"
	frameLine        = "frame"
	emittedPanesLine = "said"
	cellLine         = "cell %q %q expires=%t"
	clockSuffix      = " clock=%q"
	typeLine         = "type %q"
	timerLine        = "timer %q %q family=%t"
)

// Text returns the text in which s is stored.
func (s *Schema) Text() string {
	var b strings.Builder
	part := func(schema *coder.Schema, format string, args ...any) {
		fmt.Fprintf(&b, format+"\n", args...)
		if schema != nil {
			for line := range strings.Lines(schema.String()) {
				b.WriteString("\t" + line)
			}
		}
	}
	part(s.Key, keyLine)
	part(s.Value, valueLine)
	if s.Frame != nil {
		part(s.Frame, frameLine)
	}
	if s.EmittedPanes != nil {
		part(s.EmittedPanes, emittedPanesLine)
	}
	for _, c := range s.Cells {
		line := fmt.Sprintf(cellLine, c.Name, c.Kind, c.Expires)
		if c.Clock != "" {
			line += fmt.Sprintf(clockSuffix, c.Clock)
		}
		part(nil, "%s", line)
		for _, t := range c.Types {
			part(t.Schema, typeLine, t.Role)
		}
	}
	for _, t := range s.Timers {
		part(nil, timerLine, t.Name, t.Clock, t.Family)
	}
	return b.String()
}

// Parse parses the output of [Schema.Text].
func Parse(text string) (*Schema, error) {
	s := new(Schema)
	for text != "" {
		line, rest, ok := strings.Cut(text, "\n")
		if !ok {
			return nil, errors.New("the stored schema is truncated")
		}
		var body strings.Builder
		for strings.HasPrefix(rest, "\t") {
			var inner string
			inner, rest, _ = strings.Cut(rest[1:], "\n")
			body.WriteString(inner + "\n")
		}
		text = rest
		if err := s.parseComponent(line, body.String()); err != nil {
			return nil, fmt.Errorf("cannot parse the stored schema: %q: %w", line, err)
		}
	}
	if s.Key == nil || s.Value == nil {
		return nil, errors.New("the stored schema has no key or no value")
	}
	return s, nil
}

// parseComponent parses one component of a schema's text: its header line and the indented body.
func (s *Schema) parseComponent(line, body string) error {
	schema := func() (*coder.Schema, error) {
		parsed := new(coder.Schema)
		return parsed, parsed.UnmarshalText([]byte(body))
	}
	var err error
	word, _, _ := strings.Cut(line, " ")
	switch word {
	case keyLine:
		s.Key, err = schema()
	case valueLine:
		s.Value, err = schema()
	case frameLine:
		s.Frame, err = schema()
	case emittedPanesLine:
		s.EmittedPanes, err = schema()
	case "cell":
		var c StateCellSchema
		_, err = fmt.Sscanf(line, cellLine, &c.Name, &c.Kind, &c.Expires)
		_, _ = fmt.Sscanf(line, cellLine+clockSuffix, &c.Name, &c.Kind, &c.Expires, &c.Clock) // older versions have no clock
		s.Cells = append(s.Cells, c)
	case "type":
		var t binding.TypeSpec
		if _, err = fmt.Sscanf(line, typeLine, &t.Role); err != nil {
			return err
		}
		if len(s.Cells) == 0 {
			return errors.New("type line without a preceding cell line")
		}
		t.Schema, err = schema()
		c := &s.Cells[len(s.Cells)-1]
		c.Types = append(c.Types, t)
	case "timer":
		var t TimerSchema
		_, err = fmt.Sscanf(line, timerLine, &t.Name, &t.Clock, &t.Family)
		s.Timers = append(s.Timers, t)
	default:
		err = errors.New("unknown keyword")
	}
	return err
}
