// The views of the page, of which a wide screen shows one at a time (screen.css).

const views = [...document.querySelectorAll('[data-view]')];
const viewButtons = views.map((element) => {
  const button = document.createElement('button');
  button.type = 'button';
  button.textContent = element.dataset.view;
  button.addEventListener('click', () => showViewOf(element));
  return button;
});

function showViewOf(element) {
  views.forEach((other, at) => {
    viewButtons[at].setAttribute('aria-current', other.classList.toggle('shown', other.contains(element)));
  });
}

document.getElementById('views').append(...viewButtons);
document.body.classList.add('one-screen');
showViewOf(views[0]);
