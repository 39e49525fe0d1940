import js from "@eslint/js";

export default [
  js.configs.recommended,
  {
    rules: {
      // The type checker knows the browser's names.
      "no-undef": "off",
      "no-eval": "error",
      "prefer-const": "error",
      eqeqeq: "error",
    },
  },
];
