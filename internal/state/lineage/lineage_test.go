package lineage_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

type sale struct {
	ID            int
	City, Product string
}

func field(s string, i int) string { return strings.Fields(s)[i] }

func none(*model.Node) string { return "" }

// codeFingerprint returns the fingerprint of fn's code, as recorded for a Map that calls fn.
func codeFingerprint(t *testing.T, fn func(sale) string) string {
	t.Helper()
	var p model.Pipeline
	transforms.Map(transforms.Create(&p, sale{}), fn)
	marks := lineage.TransformNodesOf(&p, none)[1].Marks
	i := slices.IndexFunc(marks, func(m string) bool { return strings.HasPrefix(m, "code ") })
	if i < 0 {
		t.Skip("this system does not let a program read its code")
	}
	return marks[i]
}

// Each literal appears twice, as in two versions of a program.
func TestFunctionLiteralsAreDistinguishedByCode(t *testing.T) {
	first := []string{
		codeFingerprint(t, func(s sale) string { return s.City }),
		codeFingerprint(t, func(s sale) string { return s.Product }),
		codeFingerprint(t, func(s sale) string { return strings.ToUpper(s.City) }),
		codeFingerprint(t, func(s sale) string { return strings.ToLower(s.City) }),
		codeFingerprint(t, func(s sale) string { return field(s.City, 1) }),
		codeFingerprint(t, func(s sale) string { return field(s.City, 2) }),
	}
	second := []string{
		codeFingerprint(t, func(s sale) string { return s.City }),
		codeFingerprint(t, func(s sale) string { return s.Product }),
		codeFingerprint(t, func(s sale) string { return strings.ToUpper(s.City) }),
		codeFingerprint(t, func(s sale) string { return strings.ToLower(s.City) }),
		codeFingerprint(t, func(s sale) string { return field(s.City, 1) }),
		codeFingerprint(t, func(s sale) string { return field(s.City, 2) }),
	}
	for i, a := range first {
		for j, b := range second {
			if (a == b) != (i == j) {
				t.Errorf("literal %d is %s, and %d is %s", i, a, j, b)
			}
		}
	}
}

func TestBecame(t *testing.T) {
	for name, c := range map[string]struct {
		now, was, other string
		want            bool
	}{
		"unchanged":                   {"read,city", "read,city", "read,product", false},
		"swapped":                     {"read,product", "read,city", "read,product", true},
		"identical signatures":        {"read", "read", "read", false},
		"rebuilt with different code": {"read,code 3", "read,code 1", "read,code 2", false},
		"rebuilt, the other has an extra transform": {"read,code 3", "read,code 1", "read,filter,code 2", false},
		"rebuilt, this one has an extra transform":  {"read,filter,code 3", "read,filter,code 1", "read", false},
		"a function was renamed":                    {"read,town", "read,city", "read,product", false},
		"gained a transform that the other has":     {"read,city,filter", "read,city", "read,filter", false},
		"gained part of the other's signature":      {"read,filter", "read", "read,filter,product", false},
		"swapped, with a new transform":             {"read,product,trim", "read,city", "read,product", true},
	} {
		marks := func(list string) lineage.Signature {
			return lineage.UpstreamSignature([]lineage.TransformNode{{Marks: strings.Split(list, ",")}}, 0)
		}
		if got := lineage.MatchesOtherTransform(marks(c.now), marks(c.was), marks(c.other)); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
