package holdfast

import (
	"encoding/json"
	"log/slog"
	"os"
	"testing"
)

func TestTheDefaultOwnerIsCleanedAndCutAsInEveryClient(t *testing.T) {
	text, err := os.ReadFile("../../test/conformance/default-owners.json")
	if err != nil {
		t.Skip("the cases are only in the repository")
	}
	var cases [][4]any
	equal(t, json.Unmarshal(text, &cases), nil)
	for _, one := range cases {
		equal(t, ownerOf(one[0].(string), one[1].(string), int(one[2].(float64))), one[3].(string))
	}
}

func TestEachNewReasonOfAnOutageIsOneWarning(t *testing.T) {
	c := &connection{settings: &settings{}}
	c.log.drained = make(chan struct{}) // No goroutine takes the records.
	for _, reason := range []string{"refused", "read tcp a:1->b:2: reset", "refused", "read tcp a:3->b:2: reset", "stray"} {
		c.report(unavailable("%s", reason))
	}
	c.trouble = nil
	c.report(unavailable("refused"))
	warnings := ""
	for _, record := range c.log.records {
		warnings += map[slog.Level]string{slog.LevelWarn: "W", slog.LevelDebug: "-"}[record.Level]
	}
	equal(t, warnings, "WW--WW")
}
