package scenarios

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
)

// parseTrigger parses the string representation of a trigger.
func parseTrigger(s string) (model.Trigger, error) {
	name, args, err := splitCall(s)
	if err != nil {
		return nil, err
	}
	switch name {
	case "count":
		n, err := strconv.ParseInt(joinArguments(args), 10, 64)
		return triggers.AfterCount{N: n}, err
	case "processing-time":
		return parseProcessingTime(args)
	case "quiet":
		gap, err := time.ParseDuration(joinArguments(args))
		return Quiet{Gap: gap}, err
	case "watermark":
		return parseWatermark(args)
	case "default", "never", "always", "synchronized-processing-time":
		if len(args) > 0 {
			return nil, fmt.Errorf("the trigger %s takes nothing", name)
		}
		return map[string]model.Trigger{
			"default":                      triggers.Default{},
			"never":                        triggers.Never{},
			"always":                       triggers.Always{},
			"synchronized-processing-time": triggers.AfterSynchronizedProcessingTime{},
		}[name], nil
	}
	var parts []model.Trigger
	for _, a := range args {
		p, err := parseTrigger(a)
		if err != nil {
			return nil, err
		}
		parts = append(parts, p)
	}
	switch {
	case name == "all":
		return triggers.AfterAll(parts), nil
	case name == "any":
		return triggers.AfterAny(parts), nil
	case name == "each":
		return triggers.AfterEach(parts), nil
	case name == "repeatedly" && len(parts) == 1:
		return triggers.Repeatedly{Trigger: parts[0]}, nil
	case name == "or-finally" && len(parts) == 2:
		return triggers.OrFinally{Main: parts[0], Until: parts[1]}, nil
	}
	return nil, fmt.Errorf("no trigger reads %q", s)
}

// splitCall splits name(a, b(c, d)) into the name and its arguments.
func splitCall(s string) (name string, args []string, err error) {
	name, rest, found := strings.Cut(s, "(")
	if !found {
		return s, nil, nil
	}
	rest, closed := strings.CutSuffix(rest, ")")
	depth, start := 0, 0
	for i, r := range rest {
		switch r {
		case '(':
			depth++
		case ')':
			depth--
		case ',':
			if depth == 0 {
				args = append(args, strings.TrimSpace(rest[start:i]))
				start = i + 1
			}
		}
	}
	if !closed || depth != 0 {
		return "", nil, fmt.Errorf("brackets of %q do not match", s)
	}
	if last := strings.TrimSpace(rest[start:]); last != "" {
		args = append(args, last)
	}
	return name, args, nil
}

func joinArguments(args []string) string { return strings.Join(args, ", ") }

func parseProcessingTime(args []string) (t triggers.AfterProcessingTime, err error) {
	if len(args) == 0 || len(args) > 2 {
		return t, fmt.Errorf("processing-time(%s) needs a delay", joinArguments(args))
	}
	if t.Delay, err = time.ParseDuration(args[0]); err != nil || len(args) == 1 {
		return t, err
	}
	every, found := strings.CutPrefix(args[1], "align ")
	if !found {
		return t, fmt.Errorf("processing-time(%s): %q is not understood", joinArguments(args), args[1])
	}
	t.Align, err = time.ParseDuration(every)
	return t, err
}

func parseWatermark(args []string) (t triggers.AfterWatermark, err error) {
	for _, a := range args {
		which, rest, _ := strings.Cut(a, " ")
		part, err := parseTrigger(rest)
		if err != nil {
			return t, err
		}
		switch which {
		case "early":
			t.Early = part
		case "late":
			t.Late = part
		default:
			return t, fmt.Errorf("watermark(%s): %q is neither early nor late", joinArguments(args), a)
		}
	}
	return t, nil
}
