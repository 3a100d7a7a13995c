import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  { rules: { "no-control-regex": "off" } }, // the page looks for control characters on purpose
  { files: ["cmd/**"], languageOptions: { globals: globals.browser } },
  { ignores: ["cmd/**"], languageOptions: { globals: globals.node } },
];
