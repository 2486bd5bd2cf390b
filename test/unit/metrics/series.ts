/** Parses the Prometheus text format into values by series, without the labels that every series has. */
export function seriesOf(text: string): Record<string, number> {
  const lines = text.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
  return Object.fromEntries(
    lines.map((line) => {
      const at = line.lastIndexOf(' ');
      const name = line.slice(0, at).replace(/cluster="[^"]*",node="[^"]*",?/, '');
      return [name.replace('{}', ''), Number(line.slice(at + 1))];
    }),
  );
}
