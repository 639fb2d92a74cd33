package dataflowpaper

import (
	"testing"

	"github.com/millrace/millrace/testing/internal/onkafka"
)

func init() { onkafka.Adopt() }

func TestAllAgainOnKafka(t *testing.T) { onkafka.Again(t) }
