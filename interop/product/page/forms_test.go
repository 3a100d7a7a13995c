package page

import (
	"fmt"
	"strings"

	"github.com/chromedp/chromedp"
)

// press clicks the button with exactly this label. If row is not empty, the button is in the table
// row that contains that text.
func (b *tab) press(row, label string) {
	b.t.Helper()
	within := "//main"
	if row != "" {
		within = fmt.Sprintf(`//tr[not(@class="removed")][contains(., %q)]`, row)
	}
	b.do(chromedp.Click(fmt.Sprintf(`%s//button[not(ancestor::dialog)][normalize-space(.)=%q]`, within, label), chromedp.NodeVisible))
}

// enter gives the last matching control of the open dialog a value, as typing or choosing does.
func (b *tab) enter(selector, value string) {
	b.t.Helper()
	script := fmt.Sprintf(`(() => {
		const control = [...document.querySelectorAll("dialog[open] " + %q)].at(-1), value = %q;
		if (!control) return false;
		control.value = value;
		if (control.value !== value) return false; // the option has not arrived yet
		for (const type of ["input", "change"]) control.dispatchEvent(new Event(type, { bubbles: true }));
		return true;
	})()`, selector, value)
	b.await(selector+" takes "+value, func() bool { return ask(b, chromedp.Evaluate[bool](script)) })
}

// fill sets fields of the open dialog; the arguments are pairs of name and value.
func (b *tab) fill(pairs ...string) {
	b.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		b.enter(fmt.Sprintf("[name=%q]", pairs[i]), pairs[i+1])
	}
}

// addSetting adds a key that an editor of arguments or settings offers.
func (b *tab) addSetting(editor, key, value string) {
	b.t.Helper()
	b.enter(fmt.Sprintf("[name=%q] .add", editor), key)
	b.fill(editor+".value", value)
}

// addCustomSetting adds a key that the editor does not offer.
func (b *tab) addCustomSetting(editor, key, kind, value string) {
	b.t.Helper()
	b.addSetting(editor, "*", value)
	b.fill(editor+".key", key, editor+".type", kind)
}

// confirm clicks the submit button of the open dialog.
func (b *tab) confirm() {
	b.t.Helper()
	b.do(chromedp.Click(chromedp.CSS(`dialog[open] footer button:not([type=button], :disabled)`), chromedp.NodeVisible))
}

// refused submits the open dialog, and waits until it shows an error that contains text.
func (b *tab) refused(text string) {
	b.t.Helper()
	b.confirm()
	b.await("the error "+text, func() bool {
		return strings.Contains(ask(b,
			chromedp.Evaluate[string](`document.querySelector("dialog[open] [role=alert]")?.innerText ?? ""`)), text)
	})
}
