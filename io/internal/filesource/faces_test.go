package filesource

import (
	"reflect"
	"testing"
)

// Runners find what a source can do by its methods, so one that a face lacks would go unused in silence.
func TestFacesHaveEachExportedMethod(t *testing.T) {
	for face, behind := range map[any]any{&face{}: &Files{}, &followerFace{}: &follower{}} {
		for m := range reflect.TypeOf(behind).Methods() {
			if _, ok := reflect.TypeOf(face).MethodByName(m.Name); !ok {
				t.Errorf("%T lacks the method %s of %T", face, m.Name, behind)
			}
		}
	}
}
