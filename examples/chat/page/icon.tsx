const paths = {
  attach: "M19 11l-7.5 7.5a4.6 4.6 0 0 1-6.5-6.5l8-8a3.1 3.1 0 0 1 4.4 4.4l-7.9 7.9a1.5 1.5 0 0 1-2.2-2.2l7-7",
  close: "M7 7l10 10M17 7L7 17",
  delete: "M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13",
  file: "M14 3H6v18h12V7zM14 3v4h4",
  menu: "M4 7h16M4 12h16M4 17h16",
  next: "M9 6l6 6-6 6",
  plus: "M12 5v14M5 12h14",
  previous: "M15 6l-6 6 6 6",
  rename: "M4 20l1-4L16 5l3 3L8 19z",
  send: "M12 19V5M6 11l6-6 6 6",
  stop: "M7 7h10v10H7z",
}

export function Icon({ name }: { name: keyof typeof paths }) {
  return (
    <svg className={`icon ${name}-icon`} viewBox="0 0 24 24" aria-hidden="true">
      <path d={paths[name]} />
    </svg>
  )
}
