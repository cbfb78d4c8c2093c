// The search runs in a web worker, which browsers refuse to start for a page that was opened from
// the file system. There, this stand-in runs the worker's script in a hidden frame instead.
if (location.protocol === "file:") {
  window.Worker = class {
    constructor(url) {
      this.frame = document.createElement("iframe");
      this.frame.style.display = "none";
      document.documentElement.append(this.frame);
      this.scope = this.frame.contentWindow;
      this.scope.postMessage = (data) => this.onmessage?.({ data: structuredClone(data) });
      const script = this.scope.document.createElement("script");
      this.loaded = new Promise((resolve) => (script.onload = resolve));
      script.src = new URL(url, location.href);
      this.scope.document.head.append(script);
    }

    postMessage(data) {
      // Both sides change what they receive, so messages are copied, as those of a real worker are.
      const message = new MessageEvent("message", { data: this.scope.structuredClone(data) });
      this.loaded.then(() => this.scope.dispatchEvent(message));
    }

    terminate() {
      this.frame.remove();
    }
  };
}
