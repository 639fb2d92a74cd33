package usercode

import "testing"

func TestUserSiteIsOutsideTheLibrary(t *testing.T) {
	const lib = "github.com/millrace/millrace"
	for _, tt := range []struct {
		function, file string
		library        bool
	}{
		{lib + "/transforms.Map[...]", "map.go", true},
		{lib + "/transforms.Map[...].func1", "map.go", true},
		{lib + "/io/textio.Read", "read.go", true},
		{lib + "/testing/streamtest.Input[...]", "input.go", true},
		{lib + ".Main", "millrace.go", true},

		{"main.main", "main.go", false},
		{"runtime.main", "proc.go", false},
		{"example.com/shop/orders.Build", "build.go", false},
		{lib + "-extras/kinesisio.Read", "read.go", false},

		// Tests, examples and commands count as user code.
		{lib + "/transforms_test.ExampleMap", "map_example_test.go", false},
		{lib + "/transforms.TestMap", "map_test.go", false},
		{lib + "/examples/flights.build", "build.go", false},
		{lib + "/cmd/nexmark.main", "main.go", false},
		{lib + "/internal/nexmark/pipeline.q5", "pipeline.go", false},
	} {
		if got := InLibrary(tt.function, tt.file); got != tt.library {
			t.Errorf("%s in %s: library is %v, want %v", tt.function, tt.file, got, tt.library)
		}
	}
}
